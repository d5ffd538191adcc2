<?xml version="1.0" encoding="UTF-8"?>
<Document xmlns="urn:iso:std:iso:20022:tech:xsd:camt.054.001.02"><BkToCstmrDbtCdtNtfctn>
  <GrpHdr><MsgId>M7</MsgId><CreDtTm>2026-01-06T06:00:00Z</CreDtTm></GrpHdr>
  <Ntfctn>
    <Id>S7</Id>
    <Ntry>
      <Amt Ccy="EUR">20.00</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts>BOOK</Sts><AcctSvcrRef>N1</AcctSvcrRef>
      <BkTxCd><Domn><Cd>PMNT</Cd><Fmly><Cd>ICDT</Cd><SubFmlyCd>ESCT</SubFmlyCd></Fmly></Domn></BkTxCd>
      <NtryDtls>
        <TxDtls><Refs><EndToEndId>AAAA7Q2M9X4T1V8K5N3R6W0YZH</EndToEndId></Refs><RmtInf><Ustrd>Für Januar</Ustrd></RmtInf></TxDtls>
        <TxDtls><Refs><EndToEndId>NOTPROVIDED</EndToEndId></Refs><RmtInf><Ustrd>Order DDDD7Q2M9X4T1V8K5N3R6W0YZH</Ustrd></RmtInf></TxDtls>
      </NtryDtls>
    </Ntry>
    <Ntry>
      <Amt Ccy="EUR">20.00</Amt><CdtDbtInd>CRDT</CdtDbtInd><RvslInd>true</RvslInd><Sts>BOOK</Sts><AcctSvcrRef>N2</AcctSvcrRef>
      <BkTxCd><Domn><Cd>PMNT</Cd><Fmly><Cd>ICDT</Cd><SubFmlyCd>ESCT</SubFmlyCd></Fmly></Domn></BkTxCd>
      <NtryDtls>
        <TxDtls><Refs><EndToEndId>BBBB7Q2M9X4T1V8K5N3R6W0YZH</EndToEndId></Refs><RmtInf><Ustrd>Für Januar</Ustrd></RmtInf></TxDtls>
      </NtryDtls>
    </Ntry>
    <Ntry>
      <Amt Ccy="EUR">20.00</Amt><CdtDbtInd>CRDT</CdtDbtInd><Sts>BOOK</Sts><AcctSvcrRef>N3</AcctSvcrRef>
      <BkTxCd><Domn><Cd>PMNT</Cd><Fmly><Cd>IDDT</Cd><SubFmlyCd>ESDD</SubFmlyCd></Fmly></Domn></BkTxCd>
      <NtryDtls>
        <TxDtls><Refs><EndToEndId>CCCC7Q2M9X4T1V8K5N3R6W0YZH</EndToEndId></Refs><RmtInf><Ustrd>Für Januar</Ustrd></RmtInf></TxDtls>
      </NtryDtls>
    </Ntry>
  </Ntfctn>
</BkToCstmrDbtCdtNtfctn></Document>
