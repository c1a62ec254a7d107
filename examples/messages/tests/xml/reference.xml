<?xml version="1.0" encoding="UTF-8"?>
<reference xmlns="urn:emergency:eda:1.9:reference">
  <distributionID>fr.fire.nexsis.sdis-24_9b1c0f5e</distributionID>
  <refused>false</refused>
  <step>RECU</step>
</reference>
