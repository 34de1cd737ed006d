# The standalone server, with PostgreSQL as its broker. Create the secrets once, and start it:
#
#   for name in WINGBEAT_JWT_SECRET WINGBEAT_API_KEY POSTGRES_PASSWORD; do echo "$name=$(openssl rand -hex 32)"; done >>.env
#   docker compose up
name: wingbeat

services:
  wingbeat:
    build: .
    # Only this machine can connect. For others, put a proxy with TLS in front; see docs/guide/deploy.md.
    ports:
      - "127.0.0.1:4000:4000" # clients
      - "127.0.0.1:4001:4001" # the HTTP API, for your backend
    # Put further settings into .env. They replace those of the first file, but not those below. This needs Compose 2.24.
    env_file:
      - path: deploy/compose.env
      - path: .env
        required: false
    environment:
      # The ports above stay right if .env has a PORT for your backend.
      WINGBEAT_LISTEN: 0.0.0.0:4000
      WINGBEAT_JWT_SECRET: ${WINGBEAT_JWT_SECRET:?expected at least 32 random bytes; see the top of compose.yaml}
      WINGBEAT_API_KEY: ${WINGBEAT_API_KEY:?expected at least 16 random characters; see the top of compose.yaml}
      WINGBEAT_API_LISTEN: 0.0.0.0:4001
      # The URL has a port and a mode, because .env may have PGPORT and PGSSLMODE for another database.
      WINGBEAT_POSTGRES: postgres://wingbeat@postgres:5432/wingbeat?sslmode=disable
      PGPASSWORD: &password ${POSTGRES_PASSWORD:?expected a random password; see the top of compose.yaml}
      # These can also come from your shell.
      WINGBEAT_PUBLIC:
      WINGBEAT_ORIGIN:
      WINGBEAT_WEBHOOK:
      WINGBEAT_WEBHOOK_SECRET:
      WINGBEAT_OFFLINE_AFTER:
    depends_on:
      postgres:
        condition: service_healthy
    healthcheck:
      test: [CMD, curl, --fail, --silent, "http://127.0.0.1:4000/ready"]
      interval: 5s
      start_period: 30s
    # For the state file, which the server uses if you remove the broker.
    volumes:
      - state:/var/lib/wingbeat
    read_only: true
    cap_drop: [ALL]
    restart: unless-stopped

  postgres:
    image: postgres:17
    environment:
      POSTGRES_USER: wingbeat
      POSTGRES_PASSWORD: *password
    volumes:
      - postgres:/var/lib/postgresql/data
    healthcheck:
      # By TCP, because a temporary server answers on the Unix socket while the image creates the database.
      test: [CMD, pg_isready, --host, 127.0.0.1, --username, wingbeat]
      interval: 5s
      start_period: 30s
    restart: unless-stopped

volumes:
  postgres:
  state:
