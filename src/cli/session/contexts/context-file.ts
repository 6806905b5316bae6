// Reads and updates the user's `contexts.json`.

import { closeSync, fstatSync, openSync } from "node:fs";
import { dirname, join } from "node:path";
import { codeOf, messageOf, shellQuoteIfNeeded } from "../../../lib/index.ts";
import {
  createDirectorySync,
  removeFileSync,
  writeFileAtomicSync,
} from "../../../lib/io/atomic-file.ts";
import { readFileBounded } from "../../../lib/io/bounded-file.ts";
import { decodeText } from "../../../lib/text.ts";
import { CliError } from "../cli-error.ts";

/** A saved connection to a cluster. */
export type Context = {
  /** `HOST[:PORT]`, `ssh://` URLs or socket paths, tried in order. */
  readonly hosts: readonly string[];
  /** Absent if all hosts are sockets or `ssh://` URLs. */
  readonly token?: string;
  readonly namespace?: string;
  /** Set by `skein login`. */
  readonly login?: Login;
};

/** What renews a context's short-lived token. */
export type Login = {
  readonly issuer: string;
  readonly clientId: string;
  readonly clientSecret?: string | undefined;
  readonly refreshToken?: string | undefined;
  /** Of the cluster's CA. */
  readonly fingerprint: string;
  readonly renewAtMs: number;
  readonly expiresAtMs: number;
};

/** The file is JSON so that commands need not load a parser. Unknown keys are preserved. */
export type Contexts = {
  readonly version: number;
  readonly current?: string | undefined;
  readonly contexts: Readonly<Record<string, Context>>;
};

const version = 1;
const emptyContexts: Contexts = { version, contexts: {} };

export function contextsPath(environment: NodeJS.ProcessEnv): string | undefined {
  const { SKEIN_CONFIG, XDG_CONFIG_HOME, HOME } = environment;
  const folder = XDG_CONFIG_HOME || (HOME && join(HOME, ".config"));
  return SKEIN_CONFIG || (folder ? join(folder, "skein/contexts.json") : undefined);
}

/** @throws CliError `usage` if the file is invalid or accessible to other users */
export function readContexts(environment: NodeJS.ProcessEnv): Contexts {
  const path = contextsPath(environment);
  const bytes = path === undefined ? undefined : readPrivateFile(path);
  const text = bytes === undefined ? "" : decodeText(bytes, `The contexts file ${path}`);
  if (text.trim() === "") return emptyContexts;
  try {
    return validateContexts(JSON.parse(text));
  } catch (error) {
    // The parser's message could quote a token.
    const reason = error instanceof SyntaxError ? "it is not JSON" : messageOf(error);
    throw new CliError(
      "usage",
      `Cannot read the contexts in ${path}: ${reason}. Fix or remove the file.`,
    );
  }
}

/** Replaces the file atomically under a lock, so that concurrent commands lose no update. */
export function changeContexts(
  environment: NodeJS.ProcessEnv,
  change: (before: Contexts) => Contexts,
): void {
  const path = contextsPath(environment);
  if (path === undefined) {
    throw new CliError(
      "usage",
      "Cannot locate the contexts file. Set HOME, or SKEIN_CONFIG to a file.",
    );
  }
  const lock = `${path}.lock`;
  takeLock(lock);
  try {
    const text = `${JSON.stringify(change(readContexts(environment)), undefined, 2)}\n`;
    writeFileAtomicSync(path, text, { isShared: true });
  } finally {
    removeFileSync(lock);
  }
}

function takeLock(lock: string): void {
  try {
    createDirectorySync(dirname(lock));
    closeSync(openSync(lock, "wx", 0o600));
  } catch (error) {
    throw codeOf(error) === "EEXIST"
      ? new CliError(
          "conflict",
          `Another command is changing the contexts. If none is: rm ${shellQuoteIfNeeded(lock)}`,
        )
      : new CliError(
          "failed",
          `Cannot write the contexts: ${messageOf(error)}. Make their folder writable, or set SKEIN_CONFIG to another file.`,
        );
  }
}

/** Undefined if the file is missing or inaccessible, as in another user's home after `su`. */
function readPrivateFile(path: string): Buffer | undefined {
  let descriptor: number;
  try {
    descriptor = openSync(path, "r");
  } catch (error) {
    if (["ENOENT", "ENOTDIR", "EACCES"].includes(codeOf(error) ?? "")) return undefined;
    throw unreadableError(path, error);
  }
  try {
    const stats = fstatSync(descriptor);
    if (stats.isDirectory())
      throw new CliError(
        "usage",
        `${path} is a folder, not a contexts file. Remove it, or set SKEIN_CONFIG to a file.`,
      );
    if (stats.isFile() && (stats.mode & 0o077) !== 0) {
      const problem = `${path} contains tokens, and is accessible to other users.`;
      throw new CliError("usage", `${problem} Restrict it: chmod 600 ${shellQuoteIfNeeded(path)}`);
    }
    return readFileBounded(descriptor);
  } catch (error) {
    throw error instanceof CliError ? error : unreadableError(path, error);
  } finally {
    closeSync(descriptor);
  }
}

function unreadableError(path: string, error: unknown): CliError {
  return new CliError(
    "usage",
    `Cannot read the contexts in ${path}: ${messageOf(error)}. Fix or remove the file.`,
  );
}

function validateContexts(value: unknown): Contexts {
  const file = Object(value) as Readonly<Record<keyof Contexts, unknown>>;
  const isText = (each: unknown) => typeof each === "string" && each !== "";
  const mayBeText = (each: unknown) => each === undefined || isText(each);
  if (file.version !== version) throw new Error(`its version is not ${version}`);
  if (typeof file.contexts !== "object" || file.contexts === null || !mayBeText(file.current))
    throw new Error("`contexts` must be a map, and `current` a name");
  for (const [name, context] of Object.entries(file.contexts)) {
    const { hosts, token, namespace, login } = Object(context) as Readonly<
      Record<keyof Context, unknown>
    >;
    const hasHosts = Array.isArray(hosts) && hosts.length > 0 && hosts.every(isText);
    if (!hasHosts || !mayBeText(token) || !mayBeText(namespace))
      throw new Error(
        `"${name}" needs a list of \`hosts\`; \`token\` and \`namespace\` are strings`,
      );
    const { issuer, clientId, fingerprint } = Object(login) as Record<keyof Login, unknown>;
    if (login !== undefined && ![issuer, clientId, fingerprint].every(isText))
      throw new Error(`the \`login\` of "${name}" is incomplete`);
  }
  return value as Contexts;
}
