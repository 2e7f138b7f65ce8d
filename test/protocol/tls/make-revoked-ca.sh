#!/bin/sh
# Generates a root CA, two issuing CAs with a leaf each, and the root's list that revokes one CA. The key is not secret.
set -eu
cd "$(dirname "$0")/revoked-ca"
# The certificates must also be valid on a host whose clock is behind.
openssl() { faketime 2020-01-01 openssl "$@"; }
key() { openssl ecparam -name prime256v1 -genkey -noout -out "$1"; }
# Arguments: name, key, issuer, extensions.
sign() {
  echo "$4" > extensions
  openssl req -new -key "$2" -subj "/CN=$1" |
    openssl x509 -req -CA "$3.pem" -CAkey "$3.key" -CAcreateserial -days 36500 -extfile extensions -out "$1.pem"
}
key root.key
key leaf.key.pem
openssl req -x509 -new -key root.key -subj /CN=root -days 36500 -out root.pem
for name in revoked kept; do
  key "$name.key"
  sign "$name" "$name.key" root basicConstraints=critical,CA:TRUE
  sign "$name-leaf" leaf.key.pem "$name" subjectAltName=DNS:localhost,IP:127.0.0.1
done
printf '[ca]\ndefault_ca=root\n[root]\ndatabase=index\ndefault_md=sha256\n' > config
: > index
openssl ca -config config -cert root.pem -keyfile root.key -revoke revoked.pem
openssl ca -config config -cert root.pem -keyfile root.key -gencrl -crldays 36500 -out crl.pem
rm -f ./*.key ./*.srl extensions config index*
