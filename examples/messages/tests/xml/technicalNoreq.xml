<?xml version="1.0" encoding="UTF-8"?>
<technicalNoreq xmlns="urn:emergency:eda:1.9:technicalNoreq">
  <integerField>3</integerField>
  <numberField>2.5</numberField>
  <booleanField>true</booleanField>
  <arrayWithMaxLength>a</arrayWithMaxLength>
  <arrayWithMaxLength>b</arrayWithMaxLength>
</technicalNoreq>
