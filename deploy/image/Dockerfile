# Builds Portal's image. Run these commands in the repository's root:
#
#     docker build -f deploy/image/Dockerfile -t portal:0.6.0 .
#     docker build -f deploy/image/Dockerfile -t portal:0.6.0-root --target root .
#
# See docs/operate/docker.md.

# The executable embeds this image's Node, and the final image takes its C library and CA certificates.
# It must be based on Debian. The slim variant has no CA certificates.
ARG NODE_IMAGE=docker.io/library/node:24-bookworm

FROM ${NODE_IMAGE} AS build
WORKDIR /src
COPY package.json package-lock.json ./
# The package's own install script builds it, which needs the sources.
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
RUN npm run package && node deploy/image/root-filesystem.mjs dist/package /rootfs

# Like etcd's image, this one has no shell and no entry point. It sets no ETCD_* variable, because a
# member refuses to start when both a variable and its flag are set.
FROM scratch AS base
COPY --from=build /rootfs /
LABEL org.opencontainers.image.title="Portal" \
      org.opencontainers.image.description="A replicated key-value store that speaks the etcd v3 API" \
      org.opencontainers.image.licenses="Apache-2.0"
ENV PATH=/usr/local/bin:/usr/bin \
    PORTAL_ADDONS=/usr/local/lib/portal \
    PORTAL_HEALTHCHECK=1 \
    NODE_DISABLE_COMPILE_CACHE=1
EXPOSE 2379 2380
HEALTHCHECK --interval=10s --timeout=10s --start-period=2m --retries=3 \
  CMD ["/usr/local/bin/portal", "healthcheck"]
CMD ["/usr/local/bin/etcd"]

# This target has the user and the working directory of etcd's image. It is for manifests that name no
# user and mount files that only root can read, such as kubeadm's.
FROM base AS root
WORKDIR /var/lib/etcd

FROM base AS nonroot
USER 65532:65532
WORKDIR /var/lib/portal
VOLUME /var/lib/portal
