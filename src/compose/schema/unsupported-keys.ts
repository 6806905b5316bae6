// Key schema of the Compose service keys that Skein does not implement.

import {
  type KeySchema,
  neverIgnored,
  noEffect,
  notYet,
  type SectionSchema,
} from "./key-schema.ts";

export const modelsNote =
  "AI models. They need Docker's Model Runner, which is not a container that Skein can schedule: run a model server as a service.";

/** A service works as intended without these. */
const harmlessKeys: Readonly<Record<string, string>> = {
  annotations: "Annotations of the container.",
  attach: "Whether logs are shown by `up`. See `skein logs`.",
  cpu_count: "The number of usable CPUs on Windows. Use `cpus`.",
  cpu_percent: "A percentage of the usable CPUs on Windows. Use `cpus`.",
  mac_address: "A fixed MAC address.",
};

/** Ignoring these changes what the service does. */
const notYetKeys: Readonly<Record<string, string>> = {
  credential_spec: "Credentials of managed accounts.",
  develop:
    "File watching for development. It needs a command that keeps running next to the sources and the containers: move it to a file that only `docker compose watch` reads.",
  models: modelsNote,
  provider:
    "Services managed by an external provider. The cluster cannot start or monitor such a Compose plugin: run it yourself, and put its address in `x-external`.",
  use_api_socket: "The engine's API inside the container.",
  "x-driver": "An alternative task driver on some nodes.",
};

/** Ignoring these could lose data or allow unauthorized access. */
const protectiveKeys: Readonly<Record<string, string>> = {
  driver_opts: "Options of a driver.",
  "x-caddy": "Caddy settings for uncloud.",
};

function toKeySchemas(notes: Readonly<Record<string, string>>, make: (note: string) => KeySchema) {
  return Object.fromEntries(Object.entries(notes).map(([key, note]) => [key, make(note)]));
}

/** Each key's status reflects the risk of ignoring it. */
export const unsupportedServiceKeys: SectionSchema = {
  ...toKeySchemas(harmlessKeys, noEffect),
  ...toKeySchemas(notYetKeys, notYet),
  isolation: neverIgnored("The container's isolation technology.", {
    defaults: ["default"],
  }),
  ...toKeySchemas(protectiveKeys, neverIgnored),
};
