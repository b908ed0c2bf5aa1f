// A minimal Sigstore instance for tests: a CA with Fulcio's API and a log with Rekor's version 1 API.
// It accepts any identity token. Formats: pkg/api/client.go of Fulcio, pkg/sign of sigstore-go,
// openapi.yaml of Rekor, and RFC 6962.
//
// usage: sigstore ADDRESS DIRECTORY   writes trusted_root.json and signing_config.json to DIRECTORY
package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

type object = map[string]any

// The token's claims. Age, in seconds, backdates the certificate, which is valid for ten minutes.
type claims struct {
	Iss, Sub, Repository, Ref, Sha string
	Age                            time.Duration
}

var (
	caKey, ctKey, logKey = newKey(), newKey(), newKey()
	ca                   = newCA()
	encode               = base64.StdEncoding.EncodeToString
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func newKey() *ecdsa.PrivateKey { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

func spki(key *ecdsa.PrivateKey) []byte { return must(x509.MarshalPKIXPublicKey(key.Public())) }

func hash(data []byte) []byte {
	sum := sha256.Sum256(data)
	return sum[:]
}

func sign(key *ecdsa.PrivateKey, data []byte) []byte {
	return must(ecdsa.SignASN1(rand.Reader, key, hash(data)))
}

func withLength(data []byte) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(data))), data...)
}

func create(template, parent *x509.Certificate, key any) *x509.Certificate {
	return must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, parent, key, caKey))))
}

func newCA() *x509.Certificate {
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Test CA"},
		NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(10, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	return create(template, template, caKey.Public())
}

// Returns the extension with a signed certificate timestamp (RFC 6962, sections 3.2 and 3.3).
func timestamp(tbs []byte) pkix.Extension {
	now := binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixMilli()))
	signed := slices.Concat([]byte{0, 0}, now, []byte{0, 1}, hash(spki(caKey)), []byte{0}, withLength(tbs), []byte{0, 0})
	sct := slices.Concat([]byte{0}, hash(spki(ctKey)), now, []byte{0, 0, 4, 3}, withLength(sign(ctKey, signed)))
	id := asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 11129, 2, 4, 2}
	return pkix.Extension{Id: id, Value: must(asn1.Marshal(withLength(withLength(sct))))}
}

// Returns a new certificate and the CA's, in PEM format.
func issue(request *http.Request, key []byte) (chain []string) {
	var token claims
	payload := strings.Split(request.Header.Get("Authorization"), ".")[1]
	check(json.Unmarshal(must(base64.RawURLEncoding.DecodeString(payload)), &token))
	if block, _ := pem.Decode(key); block != nil {
		key = block.Bytes
	}
	start := time.Now().Add(-token.Age * time.Second)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), NotBefore: start, NotAfter: start.Add(10 * time.Minute),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning},
	}
	if strings.Contains(token.Sub, "://") {
		template.URIs = []*url.URL{must(url.Parse(token.Sub))}
	} else {
		template.EmailAddresses = []string{token.Sub}
	}
	add := func(number int, value []byte) {
		id := asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 57264, 1, number}
		template.ExtraExtensions = append(template.ExtraExtensions, pkix.Extension{Id: id, Value: value})
	}
	add(1, []byte(token.Iss))
	for number, text := range map[int]string{8: token.Iss, 12: token.Repository, 13: token.Sha, 14: token.Ref} {
		if text != "" {
			add(number, must(asn1.MarshalWithParams(text, "utf8")))
		}
	}
	public := must(x509.ParsePKIXPublicKey(key))
	template.ExtraExtensions = append(template.ExtraExtensions, timestamp(create(template, ca, public).RawTBSCertificate))
	for _, certificate := range []*x509.Certificate{create(template, ca, public), ca} {
		chain = append(chain, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})))
	}
	return chain
}

func reply(response http.ResponseWriter, status int, body any) {
	response.Header().Set("Content-Type", "application/json")
	response.WriteHeader(status)
	check(json.NewEncoder(response).Encode(body))
}

func certificateV1(response http.ResponseWriter, request *http.Request) {
	var body struct{ PublicKey struct{ Content []byte } }
	check(json.NewDecoder(request.Body).Decode(&body))
	response.WriteHeader(http.StatusCreated)
	must(fmt.Fprint(response, strings.Join(issue(request, body.PublicKey.Content), "")))
}

func certificateV2(response http.ResponseWriter, request *http.Request) {
	var body struct {
		PublicKeyRequest struct{ PublicKey struct{ Content string } }
	}
	check(json.NewDecoder(request.Body).Decode(&body))
	chain := object{"certificates": issue(request, []byte(body.PublicKeyRequest.PublicKey.Content))}
	reply(response, http.StatusOK, object{"signedCertificateEmbeddedSct": object{"chain": chain}})
}

// The log stores the hashes of an envelope instead of its content.
func envelopeEntry(proposed object) object {
	text := []byte(proposed["envelope"].(string))
	var envelope struct {
		Payload    []byte
		Signatures []struct{ Sig string }
	}
	check(json.Unmarshal(text, &envelope))
	digest := func(data []byte) object {
		return object{"algorithm": "sha256", "value": hex.EncodeToString(hash(data))}
	}
	signature := object{"signature": envelope.Signatures[0].Sig, "verifier": proposed["verifiers"].([]any)[0]}
	return object{"envelopeHash": digest(text), "payloadHash": digest(envelope.Payload), "signatures": []any{signature}}
}

// Every entry is the second leaf of a tree of its own.
func addEntry(response http.ResponseWriter, request *http.Request) {
	var proposed object
	check(json.NewDecoder(request.Body).Decode(&proposed))
	if proposed["kind"] == "dsse" {
		proposed["spec"] = envelopeEntry(proposed["spec"].(object)["proposedContent"].(object))
	}
	body, logID := must(json.Marshal(proposed)), hash(spki(logKey))
	first, leaf := hash([]byte{0}), hash(append([]byte{0}, body...))
	root := hash(slices.Concat([]byte{1}, first, leaf))
	note := fmt.Sprintf("log.example - 1\n2\n%s\n", encode(root))
	note += fmt.Sprintf("\n\u2014 log.example %s\n", encode(slices.Concat(logID[:4], sign(logKey, []byte(note)))))
	entry := object{"body": body, "integratedTime": time.Now().Unix(), "logID": hex.EncodeToString(logID), "logIndex": 1}
	proof := object{
		"logIndex": 1, "treeSize": 2, "checkpoint": note,
		"rootHash": hex.EncodeToString(root), "hashes": []string{hex.EncodeToString(first)},
	}
	entry["verification"] = object{"signedEntryTimestamp": sign(logKey, must(json.Marshal(entry))), "inclusionProof": proof}
	response.Header().Set("ETag", hex.EncodeToString(leaf))
	reply(response, http.StatusCreated, object{hex.EncodeToString(leaf): entry})
}

func main() {
	address, directory := "http://"+os.Args[1], os.Args[2]
	write := func(name string, content object) {
		check(os.WriteFile(filepath.Join(directory, name), must(json.Marshal(content)), 0o644))
	}
	validity := object{"start": ca.NotBefore}
	logs := func(key *ecdsa.PrivateKey) []object {
		public := object{"rawBytes": spki(key), "keyDetails": "PKIX_ECDSA_P256_SHA_256", "validFor": validity}
		return []object{{"baseUrl": address, "hashAlgorithm": "SHA2_256", "publicKey": public, "logId": object{"keyId": hash(spki(key))}}}
	}
	write("trusted_root.json", object{
		"mediaType": "application/vnd.dev.sigstore.trustedroot+json;version=0.1",
		"tlogs":     logs(logKey), "ctlogs": logs(ctKey),
		"certificateAuthorities": []object{{
			"uri": address, "validFor": validity, "subject": object{"commonName": ca.Subject.CommonName},
			"certChain": object{"certificates": []object{{"rawBytes": ca.Raw}}},
		}},
	})
	services := []object{{"url": address, "majorApiVersion": 1, "validFor": validity, "operator": "example.com"}}
	write("signing_config.json", object{
		"mediaType": "application/vnd.dev.sigstore.signingconfig.v0.2+json",
		"caUrls":    services, "oidcUrls": services, "rekorTlogUrls": services,
		"rekorTlogConfig": object{"selector": "ANY"}, "tsaConfig": object{"selector": "ANY"},
	})
	http.HandleFunc("GET /", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("POST /api/v1/signingCert", certificateV1)
	http.HandleFunc("POST /api/v2/signingCert", certificateV2)
	http.HandleFunc("POST /api/v1/log/entries", addEntry)
	check(http.ListenAndServe(os.Args[1], nil))
}
