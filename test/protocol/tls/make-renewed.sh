#!/bin/sh
# Generates the certificates in renewed/: an old and a new CA, a client of the new CA, three clients of the
# old CA (valid, revoked and expired), and three revocation lists. Certificates last 100 years, except `ended`.
set -eu
cd "$(dirname "$0")/renewed"
key() { openssl ecparam -name prime256v1 -genkey -noout -out "$1.key.pem"; }
authority() {
  key "$1"
  openssl req -x509 -new -key "$1.key.pem" -subj "/O=Weir/CN=$1" -days 36500 -out "$1.pem"
}
signed() {
  key "$1"
  openssl req -new -key "$1.key.pem" -subj "/CN=$1" -out "$1.csr"
  printf 'subjectAltName=DNS:%s,DNS:localhost\n' "$1" > "$1.ext"
  openssl x509 -req -in "$1.csr" -CA "$2.pem" -CAkey "$2.key.pem" -set_serial "$4" -days "$3" \
    -extfile "$1.ext" -out "$1.pem"
}
authority old-ca
authority new-ca
signed ended old-ca 0 1
signed kept old-ca 36500 2
signed revoked old-ca 36500 0xf00d
signed renewed new-ca 36500 2
printf '[ca]\ndefault_ca=a\n[a]\ndatabase=index.txt\ndefault_md=sha256\n' > ca.cnf
: > index.txt
list() { openssl ca -config ca.cnf -gencrl -cert old-ca.pem -keyfile old-ca.key.pem -crldays "$1" -out "$2.pem"; }
list 36500 none-revoked
openssl ca -config ca.cnf -revoke revoked.pem -cert old-ca.pem -keyfile old-ca.key.pem
list 36500 one-revoked
openssl ca -config ca.cnf -gencrl -cert old-ca.pem -keyfile old-ca.key.pem -crlsec 1 -out overdue.pem
rm -f ./*.csr ./*.ext ca.cnf index.txt* old-ca.key.pem new-ca.key.pem
