import {
  boolean,
  bytes,
  duration,
  noEffect,
  optionalText,
  pairs,
  type SectionRules,
  supported,
  text,
  texts,
} from "./key-rule.ts";

/** The keys of a service that say where its image comes from. */
export const imageSourceKeys: SectionRules = {
  build: supported(
    { kind: "short", section: "build", shape: "PATH" },
    "./web",
    "How the image is built, by the `docker` command of the machine where `skein` runs. Without `image` it is called `NAMESPACE-SERVICE`.",
  ),
  pull_policy: supported(
    optionalText,
    "always",
    "When `up` asks the registry what the tag stands for: `missing` (default; also `if_not_present`), `always`, `daily`, `weekly`, `every_12h` and the like, `refresh`, `never`; or `build`, to build each time.",
  ),
  pull_refresh_after: supported(
    duration(),
    "12h",
    "The time for `pull_policy: refresh`, which is then the default.",
  ),
};

export const buildKeys: SectionRules = {
  context: supported(
    optionalText,
    "./web",
    "A directory, or the URL of a Git repository. Default: `.`.",
  ),
  dockerfile: supported(optionalText, "web.Dockerfile", "Seen from the context."),
  dockerfile_inline: supported(text, "FROM scratch", "The Dockerfile itself."),
  args: supported(
    pairs,
    "{VERSION: 2}",
    "Values for `ARG`. A name alone takes the variable of that name, where it is set.",
  ),
  target: supported(optionalText, "release", "The stage to build."),
  labels: supported(pairs, "{team: shop}", "Labels of the image."),
  tags: supported(texts, "[example/web:next]", "More names, on the machine that builds."),
  platforms: supported(
    texts,
    "[linux/arm64]",
    "One is built: the service's `platform`, else the engine's own if it is listed, else the first.",
  ),
  pull: supported(boolean, "true", "Whether base images are pulled although they are there."),
  no_cache: supported(boolean, "true", "Whether every step is made anew."),
  no_cache_filter: supported(texts, "[assets]", "Stages that are made anew. Needs buildx."),
  cache_from: supported(texts, "[example/web:cache]", "Where finished steps are looked for."),
  cache_to: supported(texts, "[type=inline]", "Where they are left. Passed over without buildx."),
  additional_contexts: supported(
    pairs,
    "{assets: ../assets}",
    "More contexts by name: directories, URLs, or `service:NAME` for the image that another service builds. Needs buildx.",
  ),
  secrets: supported(
    { kind: "items", section: "build_secret", shape: "NAME" },
    "[token]",
    "Top-level `secrets` with `file` or `environment`, for `RUN --mount=type=secret`. Needs BuildKit.",
  ),
  ssh: supported(pairs, "[default]", "`default` for the SSH agent, or `ID=PATH`. Needs BuildKit."),
  network: supported(optionalText, "host", "The network of `RUN` steps."),
  extra_hosts: supported(
    { kind: "hosts" },
    '["mirror=10.0.0.9"]',
    "More lines of their `/etc/hosts`.",
  ),
  shm_size: supported(bytes(), "128m", "The size of their `/dev/shm`."),
  ulimits: supported(
    { kind: "named", section: "ulimit", shape: "NUMBER" },
    "{nofile: 2048}",
    "Their limits.",
  ),
  isolation: supported(optionalText, "default", "How the engine isolates them."),
  privileged: supported(boolean, "true", "The same as the entitlement `security.insecure`."),
  entitlements: supported(texts, "[network.host]", "What steps may ask for. Needs buildx."),
  provenance: supported(
    texts,
    "mode=max",
    "An attestation, which stays on the machine that builds. Passed over without buildx.",
  ),
  sbom: supported(texts, "true", "Likewise."),
};

const saidByDockerfile = noEffect("Of the secret's file in a build. Say it in `RUN --mount`.");

export const buildSecretKeys: SectionRules = {
  source: supported(text, "other", "One of the top-level `secrets`. Required."),
  target: supported(text, "npm", "Its `id` in the Dockerfile. Default: `source`."),
  uid: saidByDockerfile,
  gid: saidByDockerfile,
  mode: saidByDockerfile,
};
