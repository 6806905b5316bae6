// Key schema of the `post_start` and `pre_stop` lifecycle hooks.

import {
  boolean,
  command,
  pairs,
  type SectionSchema,
  supported,
  text,
  type ValueType,
} from "./key-schema.ts";

const hooks: ValueType = { kind: "items", section: "hook", shape: "{command: …}" };

export const serviceHookKeys: SectionSchema = {
  post_start: supported(
    hooks,
    "[{command: ./warm-up.sh}]",
    "Commands that run in the container after each start, in order. It gets no traffic until they finish. A command that fails, or takes more than ten minutes, fails the container.",
  ),
  pre_stop: supported(
    hooks,
    "[{command: ./flush.sh}]",
    "Commands that run in the container before it gets `stop_signal`. They share a separate `stop_grace_period`. A failure is recorded as an event, and the stop continues.",
  ),
};

export const hookKeys: SectionSchema = {
  command: supported(command, "./flush.sh --all", "The command to run, without a shell. Required."),
  user: supported(text, "root", "The user to run it as. Default: the container's user."),
  privileged: supported(boolean, "true", "Runs it with all capabilities. Default false."),
  working_dir: supported(text, "/srv", "The working directory. Default: the container's."),
  environment: supported(
    pairs,
    "{MODE: quick}",
    "Environment variables in addition to the container's.",
  ),
};
