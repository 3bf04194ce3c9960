#!/bin/bash
# Writes TLS setups into the current directory: NAME.pem, NAME.key and NAME.ca. Prints `VERDICT NAME` for each, which
# certificates.rs explains. $1 is OpenSSL 3.4 or later, which can write any version and any date.
set -eu
program=$1
ssl() { "$program" "$@"; }

# key NAME ALGORITHM [OPTION]
key() { ssl genpkey -quiet -algorithm "$2" ${3:+-pkeyopt "$3"} -out "$1.key"; }

# issue NAME ISSUER|- OPTIONS...: without extensions, the certificate is of version 1. Keeps an existing key.
issue() {
    local name=$1 signer=()
    [ "$2" = - ] || signer=(-CA "$2.pem" -CAkey "$2.key")
    [ -f "$name.key" ] || key "$name" EC group:P-256
    ssl req -config /dev/null -new -x509v1 -key "$name.key" -subj "/CN=$name" "${signer[@]}" "${@:3}" -out "$name.pem"
    # An intermediate is sent along.
    case $2 in mid*) cat "$2.pem" >>"$name.pem" ;; esac
}

# setup VERDICT NAME ISSUER|- ROOT OPTIONS...
setup() {
    issue "$2" "$3" "${@:5}"
    cp "$4.pem" "$2.ca"
    echo "$1 $2"
}

# Like setup, in each form that a leaf can have.
forms() {
    local form
    for form in v1 v3 ca; do cp leaf.key "$2-$form.key"; done
    setup "$1" "$2-v1" "${@:3}"
    setup "$1" "$2-v3" "${@:3}" "$san"
    setup "$1" "$2-ca" "${@:3}" "$san" "$ca"
}

# below VERDICT NAME OPTIONS...: leaves below a root with these options, and below such an intermediate.
below() {
    issue "root-$2" - "${@:3}"
    forms "$1" "$2-root" "root-$2" "root-$2" -subj /CN=cache.example.org
    issue "mid-$2" root "${@:3}"
    forms "$1" "$2-intermediate" "mid-$2" root -subj /CN=cache.example.org
}

# algorithm VERDICT NAME ALGORITHM [OPTION]: such a key in a leaf, and in a root.
algorithm() {
    key "${@:2}"
    setup "$1" "$2" root root
    cp "$2.key" "root-$2.key"
    issue "root-$2" - "$ca"
    setup "$1" "$2-root" "root-$2" "root-$2"
}

# encrypted VERDICT NAME COMMAND...
encrypted() {
    cp leaf.key "$2.key"
    setup "$1" "$2" root root
    ssl "${@:3}" -in leaf.key -passout pass:hunter2 -out "$2.key"
}

# trusted VERDICT NAME OPTIONS...
trusted() {
    setup "$1" "$2" root root
    ssl x509 -in root.pem -trustout "${@:3}" -out "$2.ca"
}

ca=-addext=basicConstraints=critical,CA:TRUE
san=-addext=subjectAltName=IP:127.0.0.1
past=(-not_before 20200101000000Z -not_after 20210101000000Z)
key_id=-addext=subjectKeyIdentifier=hash
issue root - "$ca" "$key_id"
issue mid root "$ca"
issue leaf root "$san"
# For the side of a connection that is not under test.
issue other - "$ca" "$san"

below valid plain "$ca"
below valid permitted "$ca" '-addext=nameConstraints=critical,permitted;DNS:example.org'
below invalid expired "$ca" "${past[@]}"
below invalid no-authority -addext=basicConstraints=CA:FALSE
below invalid unmarked "$san"
below invalid no-signing "$ca" -addext=keyUsage=digitalSignature
below invalid for-email "$ca" -addext=extendedKeyUsage=emailProtection
below invalid other-domain "$ca" '-addext=nameConstraints=critical,permitted;DNS:ample.org'
below unknown critical "$ca" -addext=1.2.3.4=critical,DER:0500

forms invalid expired root root "${past[@]}"
forms invalid future root root -not_before 20900101000000Z -not_after 20910101000000Z
forms invalid only-intermediate mid mid
issue forged - "$ca" -subj /CN=root
forms invalid forged forged root
issue mid-forged forged "$ca" -subj /CN=mid
forms invalid forged-intermediate mid-forged root
issue root-v1 -
forms valid old-root root-v1 root-v1
issue mid-v1 root
forms invalid old-intermediate mid-v1 root
issue short - "$ca,pathlen:0"
issue mid-long short "$ca"
forms invalid too-long mid-long short
issue mid-elsewhere root "$ca" '-addext=nameConstraints=excluded;IP:127.0.0.0/255.0.0.0'
setup invalid excluded-address mid-elsewhere root "$san" "$ca"
cp mid.key unsent.key && cp mid.pem unsent.pem && cat root.pem mid.pem >bundle.pem
forms valid intermediate-in-file unsent bundle
forms invalid missing-intermediate unsent root
cp mid.key stale.key && issue stale root "$ca" -subj /CN=mid "${past[@]}" && cat root.pem >>stale.pem
setup invalid stale-intermediate-in-file mid stale
cp root.key renewed.key && issue renewed - "$ca" -subj /CN=root
setup valid renewed-root root renewed "$san"
setup invalid other-serial root renewed -addext=authorityKeyIdentifier=keyid,issuer:always
setup invalid named-like-root-v1 root root -subj /CN=root
setup valid named-like-root-v3 root root -subj /CN=root "$key_id" -addext=authorityKeyIdentifier=keyid
setup invalid for-email root root "$ca" -addext=extendedKeyUsage=emailProtection
setup invalid only-signing root root "$ca" -addext=keyUsage=keyCertSign

setup valid self-v1 - self-v1
setup valid self-v3 - self-v3 "$san" -addext=keyUsage=digitalSignature
setup valid self-ca - self-ca "$san" "$ca"
setup valid self-sha1 - self-sha1 -sha1
setup invalid self-expired - self-expired "$ca" "${past[@]}"
setup invalid self-forged - self-ca "$san" "$ca" -subj /CN=self-ca

algorithm valid rsa RSA
algorithm valid p384 EC group:P-384
algorithm valid ed25519 ED25519
algorithm unsupported p521 EC group:P-521
algorithm unsupported ed448 ED448
algorithm unsupported pss RSA-PSS
algorithm unknown small RSA rsa_keygen_bits:1024
setup valid pss-signature root-rsa root-rsa -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest
setup unsupported pss-long-salt root-rsa root-rsa -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max
setup valid ecdsa-sha512 root root -sha512
setup unknown sha1 root-rsa root-rsa -sha1
setup unsupported critical-policy root root -addext=certificatePolicies=critical,1.2.3.4
issue forged-type - "$ca" -subj /CN=root-rsa
setup invalid other-key-type forged-type root-rsa

# The shapes that gen-test-certs.sh of Redis makes.
for name in generic server client; do cp rsa.key "redis-$name.key"; done
setup valid redis-generic root-rsa root-rsa -subj '/O=Redis Test/CN=Generic-cert'
for side in server client; do
    setup "$side" "redis-$side" root-rsa root-rsa -addext=keyUsage=digitalSignature,keyEncipherment "-addext=nsCertType=$side"
done

encrypted valid aes pkcs8 -topk8
encrypted valid des3 pkcs8 -topk8 -v2 des3
encrypted unsupported pkcs12-encryption pkcs8 -topk8 -v1 PBE-SHA1-3DES
encrypted unsupported traditional pkey -traditional -aes256
encrypted valid combined pkcs8 -topk8
cat combined.pem >>combined.key && cp combined.key combined.pem
cat traditional.key root.pem >with-key.pem
setup valid key-in-ca-file root with-key
trusted valid trusted -setalias root
trusted server trusted-for-servers -addtrust serverAuth
trusted client rejected-for-servers -addreject serverAuth
