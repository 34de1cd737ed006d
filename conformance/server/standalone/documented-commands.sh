# Command lines, options and variables that the last release documents, so they must keep working.
# Hosts are replaced by this machine, and placeholders by values. settings.test.js runs this file in an empty folder.

# These upgrade steps of the changelog are applied:
# - "If you run the demo chat with `wingbeat serve`": the lines without a key or a public topic use `demo`.
# - "If you pass `--no-chat`": the option is removed.
# - "If you use `--shared-port` without a broker": its line has a broker.

# A server only checks its settings. A command that needs a peer only reads its arguments.
serve() { wingbeat serve --check "$@"; }
with() { env "$@" wingbeat serve --check; }
demo() { wingbeat demo --check "$@"; }
demo_with() { env "$@" wingbeat demo --check; }
parse() { wingbeat "$@" --help; }

KEY=$(openssl rand -hex 32)
URL=ws://127.0.0.1:1/socket
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout key.pem -out chain.pem
openssl pkey -in key.pem -pubout -out public.pem
echo "{\"keys\": [{\"kty\": \"oct\", \"k\": \"$KEY\"}]}" >jwks.json
echo "$KEY" >secret

demo
demo --inspect
demo --inspect="$KEY"
demo --metrics
demo --metrics 127.0.0.1:9464 --shared-port --dev-cert --no-http2-websockets --max-connections-per-address 100 \
  --redis redis://127.0.0.1:1
demo --listen 127.0.0.1:4000 --proxy-protocol --trusted-proxy 10.0.0.2
demo --listen '[::1]:443' --tls-cert chain.pem --tls-key key.pem
demo --unix http.sock --trusted-proxy 127.0.0.1 --trusted-proxy 172.16.0.0/12
demo --listen 127.0.0.1:4001 --nats nats://127.0.0.1:1 --nats-replicas 3 --routing by-topic --api-key "$KEY"
demo --redis 'redis://127.0.0.1:1?sentinel=main'
demo --redis rediss://127.0.0.1:1 --broker-ca chain.pem
demo --postgres 'host=127.0.0.1 port=1 user=node dbname=shop'
serve --supabase
serve --supabase --supabase-jwt-secret "$KEY" --supabase-jwks jwks.json \
  --supabase-anon-key sb_publishable_1 --supabase-secret-key sb_secret_1,sb_secret_2
env SUPABASE_JWT_SECRET="$KEY" SUPABASE_ANON_KEY=anon SUPABASE_SECRET_KEY=sb_secret_1 wingbeat --check --supabase
serve --allow 'inbox:{sub}' --jwks https://127.0.0.1:1/.well-known/jwks.json --issuer https://127.0.0.1:1/ \
  --audience shop --audience-claim client_id
serve --jwt-key public.pem --origin https://app.example.com --revoke-for off
serve --jwt-secret "$KEY" --allow 'doc:*=presence,send' --history 'doc:*=100/5m/64MiB' --revoke-for 1d
serve --jwt-secret-base64 "$(openssl rand -base64 32)" --user-claim user_id --state state.db
serve --jwt-secret "$KEY" --state off --max-channels 200 --max-push-size 128KiB --idle-timeout 90s --compress --drain-time 10s
serve --jwks https://127.0.0.1:1 --issuer us --audience shop --jwks-ca chain.pem
serve --jwks https://127.0.0.1:1 --issuer us --audience shop --jwks-insecure
serve --jwks http://127.0.0.1:1 --issuer us --audience shop --jwks-allow-http
demo --redis rediss://127.0.0.1:1 --broker-insecure --broker-cert chain.pem --broker-key key.pem

demo_with PORT=4001 WINGBEAT_THREADS=2 WINGBEAT_SECRET="$KEY" WINGBEAT_LOG_FORMAT=json WINGBEAT_NO_HTTP2_WEBSOCKETS=true
demo_with WINGBEAT_LISTEN=127.0.0.1:4000 WINGBEAT_MEMORY=512MiB WINGBEAT_SHARED_LOG_SIZE=25MiB WINGBEAT_STANDALONE=false
demo_with WINGBEAT_MEMORY=2GiB WINGBEAT_MAX_CONNECTIONS=1000000 WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS=10000
demo_with WINGBEAT_RATE_LIMITS=dry_run WINGBEAT_MESSAGE_RATE=100/s:1000 WINGBEAT_CONNECT_RATE=500/s:5000
demo_with WINGBEAT_RATE_LIMITS=off WINGBEAT_JOIN_RATE=3/min WINGBEAT_REFUSAL_RATE=off WINGBEAT_API_RATE=10000/s
demo_with WINGBEAT_NATS=tls://shop:PASSWORD@127.0.0.1:1,tls://127.0.0.1:2 WINGBEAT_CLUSTER=shop WINGBEAT_NATS_REPLICAS=3 \
  WINGBEAT_BROKER_CA=chain.pem WINGBEAT_NATS_CREDENTIALS=user.creds WINGBEAT_ROUTING=switching
demo_with WINGBEAT_REDIS=rediss://shop:PASSWORD@127.0.0.1:1 WINGBEAT_CLUSTER=shop
demo_with WINGBEAT_POSTGRES=postgres://node:password@127.0.0.1:1/shop
with WINGBEAT_JWT_KEY=public.pem WINGBEAT_PUBLIC='news:* prices:*' WINGBEAT_REVOKE_FOR=2h
with WINGBEAT_JWKS=https://127.0.0.1:1 WINGBEAT_ISSUER=us WINGBEAT_AUDIENCE=shop WINGBEAT_AUDIENCE_CLAIM=azp

export WINGBEAT_SECRET="$KEY" WINGBEAT_JWT_SECRET="$KEY,new$KEY" WINGBEAT_API_KEY="$KEY, new$KEY"
export WINGBEAT_WEBHOOK_SECRET="whsec_$(openssl rand -base64 32)"
serve
serve --inspect --metrics --dev-cert --proxy-protocol --trusted-proxy 10.0.0.2 --shared-port --redis redis://127.0.0.1:1
serve --allow 'chat:*' --history 'chat:*'
serve --allow 'inbox:{sub}' --public 'prices:*' --history 'inbox:*'
serve --allow 'inbox:{sub}' --webhook http://127.0.0.1:1/webhook --offline-after 10s \
  --webhook-secret "$WINGBEAT_WEBHOOK_SECRET"
serve --webhook https://127.0.0.1:1/webhook --webhook-ca chain.pem
serve --webhook https://127.0.0.1:1/webhook --webhook-insecure
serve --standalone --api-listen 127.0.0.1:4100 --unix http.sock --trusted-proxy 127.0.0.1
serve --standalone --history 'orders:*' --nats nats://127.0.0.1:1 --cluster shop --nats-credentials user.creds
with WINGBEAT_STANDALONE=true WINGBEAT_ALLOW='inbox:{sub}' WINGBEAT_HISTORY='inbox:*' \
  WINGBEAT_ORIGIN=https://app.example.com WINGBEAT_API_LISTEN=127.0.0.1:4001 \
  WINGBEAT_WEBHOOK=http://127.0.0.1:1 WINGBEAT_OFFLINE_AFTER=500ms

TOKEN=$(wingbeat token sign '{"id": 42}' --max-age 3600)
wingbeat token verify --salt "user socket" "$TOKEN"
wingbeat token verify --json --max-age infinity --leeway 1.5 --secret-file secret "$TOKEN"
wingbeat token sign 42 --encrypt --secret "$KEY" --signed-at 1700000000
wingbeat token jwt '{"sub": "ann"}'
wingbeat postgres schema
wingbeat completions bash

parse bench -c 10 -d 2 --rate 1000 --size 64 --topic chat:1 --event echo $URL
parse client --out vendor/wingbeat
parse connect --json --linger infinity $URL
parse connect --null -v --insecure --env-proxy -H 'Authorization: Bearer ..' $URL
parse inspect http://127.0.0.1:1 --listen 127.0.0.1:4001 --fault 'delay 50ms..1s client 10%' --fault 'throttle 10k'
parse connect --binary --ca chain.pem --cert chain.pem --key key.pem --ping 30 --subprotocol chat --reconnect $URL
parse inspect session.har --compare other.har
parse inspect $URL --page 127.0.0.1:4040 --name shop --faults rules.txt --text
parse inspect $URL --tui
parse inspect session.ndjson --replay $URL --set "token=$TOKEN" --ignore at --ignore phx_ref
parse join --last 1 $URL chat:1 --timeout 10 --rejoin-timeout 0
parse join $URL chat:lobby --param "token=$TOKEN" --params '{}' --linger 1 --rejoin-timeout infinity
parse join $URL inbox:7 --token "$TOKEN"
parse join $URL chat:1 --vsn 2.0.0 --long-poll --since POSITION
parse new demo --typescript --path wingbeat
parse new demo --git URL
