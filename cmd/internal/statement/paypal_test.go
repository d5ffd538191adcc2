package statement_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/statement"
)

func TestRead_PayPalsDownloadsInEachLanguage(t *testing.T) {
	t.Parallel()
	for _, one := range []struct{ head, status, payment, funding string }{
		{"TimeZone;Currency;Gross;Transaction ID;Invoice Number;Type;Status", ";Completed", "Website Payment", "General Card Deposit"},
		{"Time Zone;Currency;Gross ;Transaction ID;Invoice ID;Description", "", "Express Checkout Payment", "General Withdrawal - Bank Account"},
		{"Zeitzone;Währung;Brutto;Transaktionscode;Rechnungsnummer;Typ;Status", ";Abgeschlossen", "Zahlung im Einzugsverfahren mit Zahlungsrechnung", "Von Nutzer eingeleitete Abbuchung"},
		{"Zeitzone;Währung;Brutto;Transaktionscode;Rechnungsnummer;Beschreibung", "", "Abonnementzahlung", "General Card Withdrawal"},
		{"Fuseau horaire;Devise;Avant commission;Numéro de transaction;Numéro de facture;Type;État", ";Terminé", "Paiement d’abonnement", "Virement standard"},
		{"Fuso orario;Valuta;Lordo;Codice transazione;N° ordine commerciante;Tipo;Stato", ";Completata", "Pagamento Express Checkout", "Conversione di valuta generica"},
		{"Tijdzone;Valuta;Bruto;Transactiereferentie;Factuurreferentie;Omschrijving", "", "Express Checkout-betaling", "Algemene kaartstorting"},
	} {
		text := strings.Join([]string{
			one.head, "CET;EUR;1.012,50;X1;" + referenceA + ";" + one.payment + one.status, "CET;EUR;-7,00;X2;" + referenceA + ";" + one.funding + one.status,
		}, "\n")
		got, _, err := read(text, statement.Columns{})
		require.NoError(t, err, one.head)
		require.Equal(t, "payment X1 done A", got, one.head)
		require.Equal(t, []string{"1012.50 EUR"}, amounts(t, text, statement.Columns{}), one.head)
	}
}
