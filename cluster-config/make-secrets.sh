#!/bin/sh
# Writes the cluster's secret and the access tokens for docker-compose.yml beside this file. It keeps those that exist.
set -eu
cd "$(dirname "$0")"
umask 077

if [ ! -s secret ]; then
    secret=$(openssl rand -hex 32)
    echo "QUORATE__CLUSTER__SECRET=$secret" >secret
fi

# Only you may enter the folder. The users in the containers can read the files, because Docker mounts each one alone.
mkdir -p tokens
chmod 700 tokens
for name in ops shop prometheus; do
    [ -s "tokens/$name" ] || openssl rand -hex 32 >"tokens/$name"
    chmod 644 "tokens/$name"
done
