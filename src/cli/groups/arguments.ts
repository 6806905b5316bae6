// Flags and argument parsers that several command groups share.

import { type Command, Option } from "commander";

export const noQueueFlag = [
  "--no-queue",
  "fail without a quorum instead of queueing the change",
] as const;

export const yesFlag = ["-y, --yes", "do not ask for confirmation"] as const;

/** For the help of every flag that takes a time. */
export const timeForms = '2h, 14:05, "yesterday 18:00" or RFC 3339';

/** Adds the flags of commands that read manifests. */
export function addManifestFlags(command: Command): Command {
  return addProjectFlags(command).option(
    "--allow-ignored",
    "list unsupported keys instead of rejecting the file",
  );
}

/** Adds the project flags. As in Compose, they may also precede the command name. */
export function addProjectFlags(command: Command): Command {
  return command
    .option("-f, --file <FILE>", "the Compose file; repeatable", collect)
    .option("--env-file <FILE>", "read variables from this file instead of .env", collect)
    .option("--profile <NAME>", "also run the services of this profile; * for all", collect);
}

export function collect(value: string, before: readonly string[] | undefined): readonly string[] {
  return [...(before ?? []), value];
}

export function optionalString(value: unknown): string | undefined {
  return typeof value === "string" ? value : undefined;
}

export function stringList(value: unknown): readonly string[] {
  return Array.isArray(value) ? value : [];
}

export function createOnConflictOption(): Option {
  const description = "how to handle a synced file that the application also changed";
  return new Option("--on-conflict <HOW>", description).choices(["keep", "overwrite"]);
}

export const inPlaceFlag = [
  "--in-place <PATH>",
  "mount this relative path from this node, not a copy",
  collect,
] as const;
export const syncFlag = [
  "--sync <PATH>",
  "copy this relative path into the cluster",
  collect,
] as const;

export const noRegistryAuthFlag = [
  "--no-registry-auth",
  "do not send your Docker logins to the cluster",
] as const;
