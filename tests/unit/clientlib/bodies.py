"""An acknowledgement in XML, for the tests that read and readdress a body."""

XML = b"""<?xml version="1.0"?>
<edxlDistribution xmlns="urn:oasis:names:tc:emergency:EDXL:DE:2.0" xmlns:xlink="http://www.w3.org/1999/xlink">
  <distributionID>fr.health.b_7</distributionID><senderID> fr.health.b </senderID>
  <dateTimeSent>2026-01-01T00:00:00+01:00</dateTimeSent><dateTimeExpires>2026-01-02T00:00:00+01:00</dateTimeExpires>
  <distributionStatus>Actual</distributionStatus><distributionKind>Ack</distributionKind>
  <descriptor xlink:type="resource"><language>fr-FR</language><explicitAddress>
  <explicitAddressScheme>hubex</explicitAddressScheme><explicitAddressValue>fr.health.c</explicitAddressValue>
  </explicitAddress></descriptor>
  <content><contentObject><contentXML><embeddedXMLContent><message>
  <reference><distributionID>fr.health.c_9</distributionID></reference>
  </message></embeddedXMLContent></contentXML></contentObject></content>
</edxlDistribution>"""
