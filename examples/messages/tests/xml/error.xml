<?xml version="1.0" encoding="UTF-8"?>
<error xmlns="urn:emergency:eda:1.9:error">
  <errorCode>
    <statusCode>300</statusCode>
    <statusString>INVALID_MESSAGE</statusString>
  </errorCode>
  <errorCause>$.descriptor : champ obligatoire absent</errorCause>
  <referencedDistributionID>fr.health.samu240_1</referencedDistributionID>
</error>
