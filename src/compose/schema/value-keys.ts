import { maxOwnerId } from "../../model/spec/storage/value-spec.ts";
import {
  choice,
  integer,
  noEffect,
  pairs,
  path,
  type SectionRules,
  supported,
  text,
} from "./key-rule.ts";

const uses = { kind: "items", section: "value_use", shape: "KEY", identity: "file" } as const;

/** Of a service. */
export const serviceValueKeys: SectionRules = {
  configs: supported(uses, "[motd]", "Those of the top-level `configs` that it gets, as `/KEY`."),
  secrets: supported(
    uses,
    "[motd]",
    "Those of the top-level `secrets` that it gets, as `/run/secrets/KEY`.",
  ),
};

const ownerId = integer(0, maxOwnerId);

export const valueUseKeys: SectionRules = {
  source: supported(text, "motd", "Its key at the top level. Required."),
  target: supported(
    text,
    "/etc/motd",
    "The read-only file in the container. A relative path begins at `/run/secrets` for a secret, at `/` for a config.",
  ),
  mode: supported(text, "0440", "Its permissions. Default: `0444`."),
  uid: supported(ownerId, '"70"', "Its owner. Default: the number in `user`, else 0."),
  gid: supported(ownerId, '"70"', "Its group. Default: the group's number in `user`, else 0."),
};

const sourceKeys: SectionRules = {
  file: supported(path, "./motd", "A file beside the manifest."),
  environment: supported(text, "MOTD", "A variable of the command that reads the manifest."),
  external: supported(
    { kind: "short", section: "external", shape: "true or false" },
    "true",
    "Whether it is in the cluster already: its name is then the key as it stands.",
  ),
  name: supported(text, "motd-1", "Its name in the cluster. Default: `NAMESPACE_KEY`."),
  labels: supported(pairs, "{team: shop}", "Labels; changing them restarts nothing."),
  template_driver: supported(
    choice(["golang"]),
    "golang",
    "It is one of Swarm's templates, filled in for each container; with `env`, `secret` and `config`.",
  ),
};

export const configKeys: SectionRules = {
  ...sourceKeys,
  content: supported(text, "hello", "The text itself."),
};

export const secretKeys: SectionRules = {
  ...sourceKeys,
  driver: noEffect("Where it is kept. Skein keeps secrets itself."),
  driver_opts: noEffect("Options of the driver."),
};
