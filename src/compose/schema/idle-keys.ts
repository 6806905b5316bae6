import { type KeyRule, neverIgnored, noEffect, notYet, type SectionRules } from "./key-rule.ts";

export const modelsNote =
  "AI models. They need Docker's Model Runner, which is no container that Skein could place: run a model server as a service.";

/** Without these a service does what it should. */
const withoutLoss: Readonly<Record<string, string>> = {
  annotations: "Annotations of the container.",
  attach: "Whether logs are shown by `up`. See `skein logs`.",
  cpu_count: "The number of usable CPUs on Windows. Use `cpus`.",
  cpu_percent: "A share of the usable CPUs on Windows. Use `cpus`.",
  mac_address: "A fixed MAC address.",
};

/** Without these it is another service. */
const notYetKeys: Readonly<Record<string, string>> = {
  credential_spec: "Credentials of managed accounts.",
  develop:
    "Watching files while developing. It needs a command that stays beside the sources and the containers: move it to a file that only `docker compose watch` reads.",
  models: modelsNote,
  provider:
    "Services that another program provides. That is a plugin of Compose on one machine, which the cluster can neither start nor watch: run it yourself, and name its address in `x-external`.",
  use_api_socket: "The engine's API inside the container.",
  "x-driver": "Another way to run tasks on some nodes.",
};

/** Without these data is lost, or somebody gets in who should not. */
const protectiveKeys: Readonly<Record<string, string>> = {
  driver_opts: "Options of a driver.",
  pre_start:
    "Commands to run before the start. A container of the same pod may run first: `depends_on`.",
  "x-caddy": "Settings that uncloud hands to Caddy.",
};

function rulesOf(notes: Readonly<Record<string, string>>, make: (note: string) => KeyRule) {
  return Object.fromEntries(Object.entries(notes).map(([key, note]) => [key, make(note)]));
}

/** The keys of a service that Compose acts on and Skein does not, by what is lost without them. */
export const idleServiceKeys: SectionRules = {
  ...rulesOf(withoutLoss, noEffect),
  ...rulesOf(notYetKeys, notYet),
  isolation: neverIgnored("Another technology to isolate the container.", {
    defaults: ["default"],
  }),
  ...rulesOf(protectiveKeys, neverIgnored),
};
