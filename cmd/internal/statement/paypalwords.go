package statement

import "github.com/oncebox/oncebox/internal/repair/payments"

// paypalTypes are transactions by their event codes (https://developer.paypal.com/reports/reference/t-codes),
// the groups of these, and their names in English, German, French, Italian and Dutch, each on its own lines.
var paypalTypes = newVocabulary(map[meaning]string{
	{payments.Payment, payments.Done}: `T00, General Payment, Express Checkout Payment, Website Payment, Mobile Payment, Subscription Payment, Donation Payment,
		Mass Pay Payment, Mass Payment, PreApproved Payment Bill User Payment, Direct Credit Card Payment, Virtual Terminal Payment, eBay Auction Payment,
		Allgemeine Zahlung, PayPal Express-Zahlung, Website-Zahlung, Handyzahlung, Abonnementzahlung, Spendenzahlung, eBay-Auktionszahlung,
		Zahlung im Einzugsverfahren mit Zahlungsrechnung,
		Paiement standard, Paiement général, Paiement Express Checkout, Paiement d'abonnement, Paiement de don, Paiement DCC, Paiements groupés,
		Pagamento generico, Pagamento Express Checkout, Pagamento su sito web, Pagamento da cellulare, Pagamento preautorizzato utenza,
		Algemene betaling, Express Checkout-betaling, Vooraf goedgekeurde betaling – rekening betaald door gebruiker`,
	{payments.Payment, payments.Authorized}: `T1300, T1301, General Authorization, General Authorisation, Reauthorization, Reauthorisation,
		Allgemeine Autorisierung,
		Autorisation standard,
		Autorizzazione generica`,
	{payments.Payment, payments.Cancelled}: `T1302, Void of Authorization, Void of Authorisation,
		Stornierung der Autorisierung,
		Annulation d'autorisation`,
	{payments.Payment, payments.Reversed}: "T1100, T1106, T1114, T1115, T1116, T1201, Payment Reversal, Chargeback, Instant Payment Review (IPR) reversal",
	{payments.Refund, payments.Done}: `T1107, Payment Refund,
		Rückzahlung,
		Remboursement de paiement,
		Rimborso di pagamento`,
	{}: `T01, T02, T03, T04, T06, T07, T15, T16, T17, T20, T21, T1101, T1104, T1105, T1108, T1109,
		Shopping Cart Item, Order, Invoice Sent, Invoice Received, Request Sent, Request Received,
		Chargeback Fee, Dispute Fee, Partner Fee, Payment Fee, Fee Reversal, Fee Refund, General Currency Conversion, User Initiated Currency Conversion,
		General Withdrawal, General Withdrawal - Bank Account, User Initiated Withdrawal, Auto-sweep, Bank Deposit to PP Account,
		General Credit Card Deposit, General Credit Card Withdrawal, General Card Deposit, General Card Withdrawal,
		Reversal of ACH Deposit, Reversal of ACH Withdrawal Transaction,
		General Account Hold, Account Hold for Open Authorization, Account Hold for Open Authorisation, Hold on Available Balance,
		Reversal of General Account Hold, Reserve Hold, Reserve Release, Payment Hold, Payment Release, Payment Review Hold, Payment Review Release,
		Warenkorbartikel, Allgemeine Währungsumrechnung, Bankgutschrift auf PayPal-Konto, Allgemeine Gutschrift auf Kreditkarte,
		Einbehaltung für offene Autorisierung, Rückbuchung allgemeiner Einbehaltung, Von Nutzer eingeleitete Abbuchung, Allgemeine Abbuchung,
		Allgemeine Abbuchung – Bankkonto, Überweisung als Zahlungsquelle, ACH-Überweisung als Zahlungsquelle für Ausgleich von Kontoguthaben,
		Zahlung per PayPal-Käuferkredit, Rückbuchung von ACH-Gutschrift, Rückbuchung von ACH-Abbuchung,
		Conversion de devise standard, Conversion de devise générale, Virement standard, Virement bancaire sur le compte PayPal,
		Approvisionnement bancaire du compte PayPal, Approvisionnement général par carte, Retrait initié par l'utilisateur,
		Suspension de paiement, Déblocage de paiement, Suspension de compte pour autorisation en cours, Annulation de suspension de compte standard,
		Conversione di valuta generica, Bonifico bancario sul conto PayPal, Trasferimento avviato dall'utente,
		Algemene valutaomrekening, Bankstorting naar PP-rekening, Algemene kaartstorting`,
})

// paypalColumns are the names of the columns of PayPal's downloads, in the same languages.
var paypalColumns = struct{ zone, gross, currency, id, related, kind, description, code, status, references []string }{
	zone:        []string{"TimeZone", "Zeitzone", "Fuseau horaire", "Fuso orario", "Tijdzone"},
	gross:       []string{"Gross", "Brutto", "Avant commission", "Brut", "Lordo", "Bruto"},
	currency:    []string{"Currency", "Währung", "Devise", "Valuta"},
	id:          []string{"Transaction ID", "Transaktionscode", "Numéro de transaction", "Codice transazione", "Transactiereferentie"},
	related:     []string{"Reference Txn ID", "Zugehöriger Transaktionscode", "Numéro de la transaction de référence", "Codice transazione di riferimento"},
	kind:        []string{"Type", "Typ", "Tipo"},
	description: []string{"Description", "Beschreibung", "Descrizione", "Omschrijving"},
	code:        []string{"Transaction Event Code", "Transaktionsereigniscode"},
	status:      []string{"Status", "État", "Stato"},
	references: []string{
		"Invoice Number", "Invoice ID", "Custom Number", "Custom Field", "Payment Tracking ID", "Rechnungsnummer", "Zollnummer",
		"Numéro de facture", "Identifiant de facture", "Numéro de client", "Numero fattura", "N° ordine commerciante", "Factuurreferentie", "Factuurnummer",
	},
}
