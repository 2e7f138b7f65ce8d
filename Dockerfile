# The base image can be any Linux with `sh` and Node.js 26 or later on its PATH. The tag tracks the latest security
# fixes, and release builds pin its digest.
ARG BASE=node:26-bookworm-slim
# The build stage also needs npm.
ARG BUILD_BASE=${BASE}

# The build output is only JavaScript, so one build serves every CPU architecture.
FROM --platform=${BUILDPLATFORM} ${BUILD_BASE} AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc ./
# The optional secret configures a private npm registry and isn't stored in the image:
#   docker build --secret id=npmrc,src=$HOME/.npmrc .
RUN --mount=type=secret,id=npmrc,target=/root/.npmrc \
  npm ci --include=dev --include=optional --ignore-scripts
COPY tsconfig.json LICENSE ./
COPY scripts/ scripts/
COPY config/ config/
COPY docs/runbooks.md docs/
COPY proto/ proto/
COPY src/ src/
# Collect the runtime files in /image, and make them world-readable regardless of their modes in the checkout.
RUN node scripts/build.mjs \
  && npm prune --omit=dev --omit=optional --ignore-scripts --offline \
  # Dependencies are bundled in dist/. Keep their manifests and licenses for scanners, and re2js, which loads lazily.
  && find node_modules -type f ! -name package.json ! -name .package-lock.json ! -iname 'licen[cs]e*' \
    ! -iname 'notice*' ! -path 'node_modules/re2js/*' -delete \
  && find node_modules -type d -empty -delete \
  && mkdir -p /image/app /image/bin /image/state/snapshot \
  && cp -R package.json LICENSE config dist node_modules proto /image/app/ \
  && cp scripts/image/ratelimit scripts/image/weir /image/bin/ \
  # Only this architecture and Node version can use the bytecode. Others start without it, more slowly.
  && ln -s /image/app /app \
  && node scripts/image/save-bytecode.mjs sh /image/bin/ratelimit \
  && chmod -R u=rwX,go=rX /image \
  && chmod 755 /image/bin/*

FROM ${BASE}
# Weir needs none of the package managers in the official Node images, and scanners report their vulnerabilities.
USER 0
RUN rm -rf /usr/local/lib/node_modules/npm /usr/local/bin/npm /usr/local/bin/npx \
  /usr/local/lib/node_modules/corepack /usr/local/bin/corepack \
  /opt/yarn-v* /usr/local/bin/yarn /usr/local/bin/yarnpkg
ENV NODE_ENV=production
WORKDIR /app
COPY --from=build /image/app/ ./
# Manifests written for envoyproxy/ratelimit start /bin/ratelimit.
COPY --from=build /image/bin/ /bin/
# A new Docker volume for SNAPSHOT_DIR inherits the owner of its mount point.
COPY --from=build --chown=1000:1000 /image/state/ /var/lib/weir/

# A numeric ID lets Kubernetes verify runAsNonRoot. The image works with any user ID.
USER 1000:1000

# HTTP (JSON, health), gRPC, debug, metrics.
EXPOSE 8080 8081 6070 9090

# On SIGTERM, Weir reports unhealthy, finishes in-flight calls and exits.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=3s --start-period=10s --retries=3 \
  CMD ["/bin/weir", "health"]

CMD ["/bin/ratelimit"]
