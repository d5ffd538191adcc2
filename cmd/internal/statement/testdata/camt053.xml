<?xml version="1.0" encoding="UTF-8"?>
<Document xmlns="urn:iso:std:iso:20022:tech:xsd:camt.053.001.08"><BkToCstmrStmt>
  <GrpHdr><MsgId>M7</MsgId><CreDtTm>2026-01-06T06:00:00Z</CreDtTm></GrpHdr>
  <Stmt>
    <Id>S7</Id>
    <Ntry>
      <Amt Ccy="EUR">20.00</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts><Cd>BOOK</Cd></Sts><AcctSvcrRef>N1</AcctSvcrRef>
      <BkTxCd><Domn><Cd>PMNT</Cd><Fmly><Cd>ICDT</Cd><SubFmlyCd>ESCT</SubFmlyCd></Fmly></Domn></BkTxCd>
      <NtryDtls>
        <TxDtls><Refs><EndToEndId>AAAA7Q2M9X4T1V8K5N3R6W0YZH</EndToEndId></Refs><RmtInf><Ustrd>Für Januar</Ustrd></RmtInf></TxDtls>
      </NtryDtls>
    </Ntry>
    <Ntry>
      <Amt Ccy="EUR">20.00</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts><Cd>BOOK</Cd></Sts><AcctSvcrRef>N2</AcctSvcrRef>
      <BkTxCd><Domn><Cd>PMNT</Cd><Fmly><Cd>ICDT</Cd><SubFmlyCd>CHRG</SubFmlyCd></Fmly></Domn></BkTxCd>
      <NtryDtls>
        <TxDtls><Refs><EndToEndId>AAAA7Q2M9X4T1V8K5N3R6W0YZH</EndToEndId></Refs><RmtInf><Ustrd>Für Januar</Ustrd></RmtInf></TxDtls>
      </NtryDtls>
    </Ntry>
    <Ntry>
      <Amt Ccy="EUR">20.00</Amt><CdtDbtInd>CRDT</CdtDbtInd><Sts><Cd>BOOK</Cd></Sts><AcctSvcrRef>N3</AcctSvcrRef>
      <BkTxCd><Domn><Cd>PMNT</Cd><Fmly><Cd>ICDT</Cd><SubFmlyCd>RRTN</SubFmlyCd></Fmly></Domn></BkTxCd>
      <NtryDtls>
        <TxDtls><Refs><EndToEndId>BBBB7Q2M9X4T1V8K5N3R6W0YZH</EndToEndId></Refs><RmtInf><Ustrd>Für Januar</Ustrd></RmtInf></TxDtls>
      </NtryDtls>
    </Ntry>
    <Ntry>
      <Amt Ccy="EUR">20.00</Amt><CdtDbtInd>CRDT</CdtDbtInd><Sts><Cd>BOOK</Cd></Sts><AcctSvcrRef>N4</AcctSvcrRef>
      <BkTxCd><Domn><Cd>PMNT</Cd><Fmly><Cd>RCDT</Cd><SubFmlyCd>ESCT</SubFmlyCd></Fmly></Domn></BkTxCd>
      <NtryDtls>
        <TxDtls><Refs><EndToEndId>CCCC7Q2M9X4T1V8K5N3R6W0YZH</EndToEndId></Refs><RmtInf><Ustrd>Für Januar</Ustrd></RmtInf></TxDtls>
      </NtryDtls>
    </Ntry>
    <Ntry>
      <Amt Ccy="EUR">20.00</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts><Cd>PDNG</Cd></Sts><AcctSvcrRef>N5</AcctSvcrRef>
      <BkTxCd><Domn><Cd>PMNT</Cd><Fmly><Cd>ICDT</Cd><SubFmlyCd>ESCT</SubFmlyCd></Fmly></Domn></BkTxCd>
      <NtryDtls>
        <TxDtls><Refs><EndToEndId>EEEE7Q2M9X4T1V8K5N3R6W0YZH</EndToEndId></Refs><RmtInf><Ustrd>Für Januar</Ustrd></RmtInf></TxDtls>
      </NtryDtls>
    </Ntry>
  </Stmt>
</BkToCstmrStmt></Document>
