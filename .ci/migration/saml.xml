<EntityDescriptor xmlns="urn:oasis:names:tc:SAML:2.0:metadata" entityID="https://127.0.0.1:9/idp">
<IDPSSODescriptor protocolSupportEnumeration="urn:oasis:names:tc:SAML:2.0:protocol">
<KeyDescriptor use="signing"><KeyInfo xmlns="http://www.w3.org/2000/09/xmldsig#"><X509Data><X509Certificate>
MIIDFzCCAf+gAwIBAgIUO8hSio7XLQMTSIkDS/hFXrTcfiYwDQYJKoZIhvcNAQEL
BQAwGjEYMBYGA1UEAwwPaWRwLmV4YW1wbGUuY29tMCAXDTI3MDEwNDIwMjYyM1oY
DzIxMjYxMjExMjAyNjIzWjAaMRgwFgYDVQQDDA9pZHAuZXhhbXBsZS5jb20wggEi
MA0GCSqGSIb3DQEBAQUAA4IBDwAwggEKAoIBAQDES23nU/LwyRbUV09JTB9cIyH/
WD10llu/kwg9b9io3PiKH7wy4B9u4Drvd1JOzRAfEbjUseUvtvsrLd2JiXQbfNhM
poiP+sT9OTtlSPF4Y0M5f4OSTWgANTGrUmBAtNZapJi+tKoUKowAwzCQc+cUaOQQ
UxSV95GqsHRxL5TVOEx4sHFtF3OnshwhTy6g5Y9NamxdoLZyHqbZpgfDyYi0B9Fe
W5lyKk52lQkTyUbGM0hfsyLWc9wdbGB1onUNe2otdO1bhDJ3EBBoqJw1r1Q1Uk+P
o1BrSixQsGfW+5tH/R20b9z6Ds2yMxSG5eOUon+Q8NsV/gCYRc8B8A4DuKT9AgMB
AAGjUzBRMB0GA1UdDgQWBBQb17pP0zr4yiEiyp1N73Y9be2FpjAfBgNVHSMEGDAW
gBQb17pP0zr4yiEiyp1N73Y9be2FpjAPBgNVHRMBAf8EBTADAQH/MA0GCSqGSIb3
DQEBCwUAA4IBAQCy6uLNPJ1lMzqFAsWg1KmgTWJQ4oMw3kmQW+Ab+Glixq/4PHMw
hWVHXM42BuEkxWnYVIefX5dTw7YBJqkcCvaTj3nKD6p/F9e6blE0FVtWn/vt/yfQ
sp/Ic+YlctUzGevI/mD2XIbUWBc5+jrBx322ribo17ESvrXTnnyps0YBlrbShtJb
iBbh97nEzkxcUYX95CzFeofuvcBkXk7sCqf7g9NfklFBlg1tbng8LhOQVOZi3+fO
mBUwMDKx5Mj2MWtgoAY70IalDgHf/rI3K8aJgzhFi4WPubqtjRT+zDQw+9OrVe0Q
gZhHBNMXnJQ9QvnG7BV5GGdxDKBHK3y7PuVQ
</X509Certificate></X509Data></KeyInfo></KeyDescriptor>
<SingleSignOnService Binding="urn:oasis:names:tc:SAML:2.0:bindings:HTTP-Redirect" Location="https://127.0.0.1:9/sso"/>
</IDPSSODescriptor>
</EntityDescriptor>
