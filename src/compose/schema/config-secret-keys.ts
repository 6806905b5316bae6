// Key schema of configs and secrets, and of a service's references to them.

import { maxOwnerId } from "../../model/spec/storage/stored-value-spec.ts";
import {
  choice,
  integer,
  neverIgnored,
  noEffect,
  pairs,
  path,
  type SectionSchema,
  supported,
  text,
} from "./key-schema.ts";

const references = { kind: "items", section: "value_use", shape: "KEY", identity: "file" } as const;

export const serviceFileKeys: SectionSchema = {
  configs: supported(references, "[motd]", "The top-level `configs` to mount, at `/KEY`."),
  secrets: supported(
    references,
    "[motd]",
    "The top-level `secrets` to mount, at `/run/secrets/KEY`.",
  ),
};

const ownerId = integer(0, maxOwnerId);

export const fileReferenceKeys: SectionSchema = {
  source: supported(text, "motd", "Its key at the top level. Required."),
  target: supported(
    text,
    "/etc/motd",
    "The path of the read-only file in the container. A relative path starts at `/run/secrets` for a secret, and at `/` for a config.",
  ),
  mode: supported(text, "0440", "Its permissions. Default: `0444`."),
  uid: supported(ownerId, '"70"', "Its owner. Default: the number in `user`, else 0."),
  gid: supported(ownerId, '"70"', "Its group. Default: the group's number in `user`, else 0."),
};

const sourceKeys: SectionSchema = {
  file: supported(path, "./motd", "A file, relative to the manifest."),
  environment: supported(text, "MOTD", "A variable in the CLI's environment."),
  external: supported(
    { kind: "short", section: "external", shape: "true or false" },
    "true",
    "Whether it already exists in the cluster. Its name is then the key, without a prefix.",
  ),
  name: supported(text, "motd-1", "Its name in the cluster. Default: `NAMESPACE_KEY`."),
  labels: supported(pairs, "{team: shop}", "Labels; changing them restarts nothing."),
  template_driver: supported(
    choice(["golang"]),
    "golang",
    "Treats the content as a Swarm template, expanded for each container. Supports `env`, `secret` and `config`.",
  ),
};

export const configKeys: SectionSchema = {
  ...sourceKeys,
  content: supported(text, "hello", "The content, inline."),
};

export const secretKeys: SectionSchema = {
  ...sourceKeys,
  driver: noEffect("An external secret store. Skein stores secrets itself."),
  driver_opts: noEffect("Options of the driver."),
  "x-command": neverIgnored(
    "uncloud's command that prints the value. Put its output in a variable, and name that in `environment`.",
  ),
};
