import {
  boolean,
  command,
  pairs,
  type SectionRules,
  supported,
  text,
  type ValueType,
} from "./key-rule.ts";

const hooks: ValueType = { kind: "items", section: "hook", shape: "{command: …}" };

export const serviceHookKeys: SectionRules = {
  post_start: supported(
    hooks,
    "[{command: ./warm-up.sh}]",
    "Commands that run in the container after each start, in order. It gets no traffic until they have ended; one that fails, or takes more than ten minutes, fails the container.",
  ),
  pre_stop: supported(
    hooks,
    "[{command: ./flush.sh}]",
    "Commands that run in the container before it gets `stop_signal`. Together they have a `stop_grace_period` of their own; one that fails is an event, and the stop goes on.",
  ),
};

export const hookKeys: SectionRules = {
  command: supported(command, "./flush.sh --all", "What to run, without a shell. Required."),
  user: supported(text, "root", "As whom. Default: the container's user."),
  privileged: supported(boolean, "true", "With all capabilities. Default false."),
  working_dir: supported(text, "/srv", "Where. Default: the container's directory."),
  environment: supported(pairs, "{MODE: quick}", "Variables on top of the container's."),
};
