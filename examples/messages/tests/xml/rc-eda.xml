<?xml version="1.0" encoding="UTF-8"?>
<edxlDistribution xmlns="urn:oasis:names:tc:emergency:EDXL:DE:2.0" xmlns:xlink="http://www.w3.org/1999/xlink" xlink:type="extended">
  <distributionID>fr.fire.nexsis.sdis-24_9b1c0f5e-0b5f-4a52-8a3f-24f0a6d1e001</distributionID>
  <senderID>fr.fire.nexsis.sdis-24</senderID>
  <dateTimeSent>2024-03-12T08:15:30+01:00</dateTimeSent>
  <dateTimeExpires>2026-03-12T09:15:30+01:00</dateTimeExpires>
  <distributionStatus>Exercise</distributionStatus>
  <distributionKind>Report</distributionKind>
  <descriptor xlink:type="resource">
    <language>fr-FR</language>
    <explicitAddress>
      <explicitAddressScheme>hubex</explicitAddressScheme>
      <explicitAddressValue>fr.health.samu240</explicitAddressValue>
    </explicitAddress>
  </descriptor>
  <content xlink:type="resource">
    <contentObject xlink:type="resource">
      <contentXML>
        <embeddedXMLContent>
          <message xmlns="urn:emergency:eda:1.9">
            <messageId>fr.fire.nexsis.sdis-24_9b1c0f5e-0b5f-4a52-8a3f-24f0a6d1e001</messageId>
            <sender>
              <name>sdis-24</name>
              <URI>hubex:fr.fire.nexsis.sdis-24</URI>
            </sender>
            <sentAt>2024-03-12T08:15:29+01:00</sentAt>
            <kind>Report</kind>
            <status>Exercise</status>
            <recipient>
              <name>samu240</name>
              <URI>hubex:fr.health.samu240</URI>
            </recipient>
            <createCase xmlns="urn:emergency:eda:1.9:createCase">
              <caseId>fr.fire.nexsis.sdis-24.CTA-0412</caseId>
              <senderCaseId>CTA-0412</senderCaseId>
              <creation>2024-03-12T08:11:02+01:00</creation>
              <referenceVersion>1.3</referenceVersion>
              <qualification>
                <riskThreat>
                  <code>R07</code>
                  <label>Effondrement</label>
                </riskThreat>
                <whatsHappen>
                  <code>C02.03.01</code>
                  <label>Chute d'un échafaudage</label>
                </whatsHappen>
                <locationKind>
                  <code>L06.05.00</code>
                  <label>Chantier</label>
                </locationKind>
                <healthMotive>
                  <code>M03.04</code>
                  <label>Traumatisme</label>
                </healthMotive>
                <victims>
                  <count>1</count>
                  <mainVictim>ADULTE</mainVictim>
                  <freetext>Ouvrier conscient, douleur à la hanche</freetext>
                </victims>
              </qualification>
              <location>
                <locID>chantier-17</locID>
                <name>Chantier des Tanneries</name>
                <detailedAddress>
                  <complete>17 rue des Tanneries</complete>
                  <wayName>
                    <complete>rue des Tanneries</complete>
                  </wayName>
                </detailedAddress>
                <city>
                  <name>Périgueux</name>
                  <inseeCode>24322</inseeCode>
                </city>
                <geometry>
                  <datetime>2024-03-12T08:12:00+01:00</datetime>
                  <point>
                    <coord>
                      <lat>45.1839</lat>
                      <lon>0.7208</lon>
                      <precision>ADRESSE</precision>
                    </coord>
                  </point>
                </geometry>
                <country>FR</country>
              </location>
              <initialAlert>
                <id>AL-0412</id>
                <reception>2024-03-12T08:10:41+01:00</reception>
                <reporting>STANDARD</reporting>
                <caller>
                  <callerContact>
                    <channel>PERSONNE</channel>
                    <type>TEL</type>
                    <detail>0600000000</detail>
                  </callerContact>
                  <freetext>Chef de chantier</freetext>
                </caller>
                <location>
                  <locID>chantier-17</locID>
                  <name>Chantier des Tanneries</name>
                  <country>FR</country>
                </location>
                <qualification>
                  <whatsHappen>
                    <code>C02.03.01</code>
                    <label>Chute d'un échafaudage</label>
                  </whatsHappen>
                </qualification>
                <callTaker>
                  <organization>fr.fire.nexsis.sdis-24</organization>
                  <controlRoom>CTA 24</controlRoom>
                </callTaker>
              </initialAlert>
              <freetext>Accès par la rue basse</freetext>
            </createCase>
          </message>
        </embeddedXMLContent>
      </contentXML>
    </contentObject>
  </content>
</edxlDistribution>
