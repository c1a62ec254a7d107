<?xml version="1.0" encoding="UTF-8"?>
<resourcesStatus xmlns="urn:emergency:eda:1.9:resourcesstatus">
  <caseId>fr.health.samu240.D17</caseId>
  <resourceId>fr.health.samu240.resource.AR1</resourceId>
  <state>
    <datetime>2024-03-12T08:40:00+01:00</datetime>
    <status>DEPART</status>
    <availability>false</availability>
  </state>
</resourcesStatus>
