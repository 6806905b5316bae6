// The operations on a restic repository, alike for restic 0.14 and later.

import { lstatSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { z } from "zod";
import { type Abortable, backoffMs, type Clock, codeOf } from "../../../lib/index.ts";
import { createDirectorySync } from "../../../lib/io/atomic-file.ts";
import { findLinkGuard } from "../../../lib/io/link-guard.ts";
import { runProgram } from "../../../lib/io/run-program.ts";
import { systemRandom } from "../../../lib/io/system.ts";
import { isAtLeast } from "../../../lib/supported-versions.ts";
import { findRepositoryProblem } from "../../../model/spec/storage/protection.ts";
import { type Credentials, parseCredentials, redactCredentials } from "../credentials.ts";
import { BackupError } from "../errors.ts";
import { orderSnapshots } from "../order.ts";
import {
  describeUnreadable,
  type Listing,
  parseSnapshots,
  type RepositorySnapshot,
  shortId,
} from "../repository-snapshot.ts";
import { prepareConnection } from "./connection.ts";
import { checkRepositoryDirectory } from "./repository-directory.ts";
import {
  backupFeatures,
  findResticProblem,
  type Invocation,
  type ResticResult,
  resticVersion,
  runRestic,
  type Streams,
} from "./restic.ts";

type RepositoryOptions = {
  readonly address: string;
  /** A password, or KEY=VALUE lines. */
  readonly secret: string;
  /** For encrypted metadata and temporary files. Without it, nothing is cached. */
  readonly cacheDirectory?: string;
  readonly clock: Clock;
  readonly program?: string;
  /** Awaited before each command that locks the repository. */
  readonly beforeLock?: ((options: Abortable) => Promise<void>) | undefined;
};

type EnsureRequest = {
  /** The id that the repository had before. Another one, or none, is then an error. */
  readonly knownId: string | undefined;
  /** Excludes other nodes. Two concurrent runs of `restic init` would mix their keys. */
  readonly lock: (options: Abortable) => Promise<AsyncDisposable>;
};

type ListRequest = {
  readonly host?: string;
  /** Also shows that no exclusive lock would block a backup. */
  readonly waitsForLock?: boolean;
};

type Labels = Pick<RepositorySnapshot, "host" | "tags" | "atMs">;

type BackupRequest = Labels & {
  /** A file or directory. It is a top-level entry of the snapshot, under its base name. */
  readonly path: string;
  /** Paths that the snapshot has beside it, with the directories that they name. They may be relative to its parent. */
  readonly extraPaths?: readonly string[];
  /** The snapshot whose unchanged files are not read again. */
  readonly parent?: string | undefined;
  /** A file counts as unchanged if only its ctime differs from the parent's. */
  readonly ignoresCtime?: boolean | undefined;
  /** Called every few seconds with the size of the files that are done. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
};

type RunOptions = Abortable &
  Streams &
  Partial<Pick<Invocation, "cwd" | "env" | "stallMs" | "fatal" | "isUnwrapped" | "wrapper">>;

const streamName = "data";
const defaultStallMs = 600_000;
const openStallMs = 30_000;
const lockRetries = 5;
const incompleteStatus = 3;
const maxCauseLength = 300;

/** restic 0.14 exits with 1 for all of these, and suggests a missing repository after any error. */
const absent =
  /unable to open config file: .*(?:no such file or directory|(?:file|key|config>) does not exist)|Stat: The specified bucket does not exist/;
const permanent =
  /bucket does not exist|x509: |signature|Access Key|connection refused|no such host/i;
const locked = /repository is already locked/;
const undeleted = /unable to remove <?(?:snapshot|data|index)/;
const remedies = [
  [/wrong password/, "The password is wrong. Set RESTIC_PASSWORD to the one it was created with."],
  [
    /Host key verification failed/,
    "The server's key is not SSH_HOST_KEY. Verify it, and update the secret.",
  ],
  [
    /Load key|Permission denied \(/,
    "The login failed. Check the user, and that SSH_PRIVATE_KEY is authorized and has no passphrase.",
  ],
  [
    /signed by unknown authority/,
    "Its certificate has an unknown issuer. Add CA_CERTIFICATE to the secret, with the PEM text of the issuer's certificate.",
  ],
] as const;

/** With this, restic prints a status line every five seconds despite `--quiet`. */
const progressEnvironment = { RESTIC_PROGRESS_FPS: "0.2" };

const summarySchema = z.object({ snapshot_id: z.string(), total_bytes_processed: z.number() });

/** Recreates holes, which restic 0.14 fills. It skips programs, which would lose capabilities. */
const digHoles = `find "$0" -type f -size +64k ! -perm /111 -exec sh -c '
  for f; do t=$(stat -c %y "$f"); fallocate --dig-holes "$f"; touch -m -d "$t" "$f"; done' sh {} + 2>/dev/null; true`;

/** Methods throw {@link BackupError}. Reading takes no lock, so that none can block a restore. */
export class Repository {
  readonly address: string;
  readonly #options: RepositoryOptions;
  readonly #credentials: Credentials;

  constructor(options: RepositoryOptions) {
    const found = findRepositoryProblem(options.address);
    if (found) throw new BackupError("invalid", `The address ${found.problem}: ${found.remedy}.`);
    this.address = options.address;
    this.#options = options;
    this.#credentials = parseCredentials(options.secret, options.address);
  }

  /** Checks this host's programs, the connection and the password. Returns the repository's id. */
  async open({ signal }: Abortable): Promise<string> {
    const problem = await findResticProblem(this.address, { ...this.#options, signal });
    if (problem !== undefined) throw new BackupError("invalid", problem);
    const config = await this.#run(["cat", "config", "--no-lock"], {
      signal,
      stallMs: openStallMs,
      fatal: permanent,
    });
    return z.object({ id: z.string() }).parse(JSON.parse(config)).id;
  }

  /** Like {@link open}, but creates a repository that has never existed. */
  async ensure({ knownId, lock }: EnsureRequest, options: Abortable): Promise<string> {
    const id = await this.#findId(options);
    if (knownId !== undefined && id !== knownId) {
      const change = id === undefined ? "has disappeared" : "was replaced by another";
      throw new BackupError(
        "conflict",
        `The repository ${this.address} with the earlier backups ${change}. Check its disk or bucket.`,
        { reason: "repository_replaced" },
      );
    }
    if (id !== undefined) return id;
    if (this.address.startsWith("/")) await checkRepositoryDirectory(this.address);
    await using _lock = await lock(options);
    if ((await this.#findId(options)) === undefined) await this.#run(["init"], options);
    return await this.open(options);
  }

  /** A snapshot that cannot be read is named, and does not hide the others. */
  async list({ host, waitsForLock }: ListRequest, options: Abortable): Promise<Listing> {
    const flags = [...(host ? [`--host=${host}`] : []), ...(waitsForLock ? [] : ["--no-lock"])];
    const result = await this.#runUnlocked(["snapshots", "--json", ...flags], options);
    if (result.status === 0 && result.stderr === "")
      return { snapshots: this.#order(parseSnapshots(result.stdout)), unreadable: [] };
    if (result.status !== 0 && !/snapshot\W+[\da-f]{8}/.test(result.stderr))
      throw this.#toError(result);
    const { snapshots, unreadable } = await this.#compareWithFiles(options);
    return { snapshots: snapshots.filter((found) => !host || found.host === host), unreadable };
  }

  /** Lists all snapshots, and fails as soon as {@link open} does. Each takes a second for its key. */
  async openAndList(options: Abortable): Promise<Listing> {
    const unwanted = new AbortController();
    const listing = this.list({}, { signal: AbortSignal.any([options.signal, unwanted.signal]) });
    const ended = Promise.allSettled([listing]);
    try {
      await this.open(options);
      return await listing;
    } finally {
      unwanted.abort();
      await ended;
    }
  }

  /** Like {@link list}, but fails unless the list is complete. */
  async snapshots(request: ListRequest, options: Abortable): Promise<Listing["snapshots"]> {
    const { snapshots, unreadable } = await this.list(request, options);
    if (unreadable.length === 0) return snapshots;
    throw new BackupError("conflict", describeUnreadable(this.address, unreadable));
  }

  /** Fails if a file is unreadable. Files that are deleted meanwhile are left out. */
  async backup(request: BackupRequest, { signal }: Abortable) {
    const { path, extraPaths = [], parent } = request;
    const args = [
      ...backupArguments(request),
      parent === undefined ? "--force" : `--parent=${parent}`,
      ...(request.ignoresCtime ? ["--ignore-ctime"] : []),
      `./${basename(path)}`,
      ...extraPaths,
    ];
    const cwd = dirname(path);
    const env = { ...(await backupFeatures({ ...this.#options, signal })), ...progressEnvironment };
    const wrapper = await findLinkGuard([path, ...extraPaths.map((extra) => resolve(cwd, extra))], {
      signal,
    });
    let summary = "";
    const consume = async (output: AsyncIterable<Uint8Array>) => {
      summary = await followProgress(output, request);
    };
    const result = await this.#runUnlocked(args, { cwd, env, wrapper, consume, signal });
    if (result.status !== 0 && result.status !== incompleteStatus) throw this.#toError(result);
    const { id, bytes } = parseSummary(summary);
    const unread = result.status === 0 ? undefined : findUnreadFile(result.stderr, cwd);
    if (unread === undefined) return { id, bytes };
    const outcome = await this.forget([id], { signal }).then(
      () => "was discarded",
      () => "is incomplete",
    );
    throw new BackupError(
      "invalid",
      `Cannot read ${unread}, so backup ${id} ${outcome}. Check that file and its disk.`,
    );
  }

  /**
   * Stores a stream as a snapshot, without writing it to a disk. If this process is killed, restic
   * may store the part that it has received.
   */
  async write(labels: Labels, input: NonNullable<Streams["input"]>, { signal }: Abortable) {
    const args = [
      ...backupArguments(labels),
      "--force",
      "--stdin",
      `--stdin-filename=${streamName}`,
    ];
    return parseSummary(await this.#run(args, { input, signal }));
  }

  /** Streams a snapshot that {@link write} has stored. */
  async read<Result>(
    id: string,
    parse: (bytes: AsyncIterable<Uint8Array>) => Promise<Result>,
    { signal, stallMs = defaultStallMs }: Abortable & { readonly stallMs?: number },
  ): Promise<Result> {
    const { promise, resolve } = Promise.withResolvers<Result>();
    await this.#run(["dump", "--no-lock", id, `/${streamName}`], {
      consume: (bytes) => parse(bytes).then(resolve),
      stallMs,
      signal,
    });
    return await promise;
  }

  /**
   * Writes a snapshot's entry into `target`. restic compares each block with its checksum, and fails
   * after any error. `--verify` would only read the same blocks again, from the page cache.
   */
  async restore(
    id: string,
    target: string,
    { signal, excluded = [] }: Abortable & { readonly excluded?: readonly string[] },
  ): Promise<void> {
    const version = await resticVersion({ ...this.#options, signal });
    const hasSparse = version !== undefined && isAtLeast(version, "0.15");
    const flags = ["--no-lock", ...(hasSparse ? ["--sparse"] : [])];
    flags.push(...excluded.map((path) => `--exclude=${path}`));
    await this.#run(["restore", id, `--target=${target}`, ...flags], { signal });
    if (!hasSparse) await runProgram(["sh", "-c", digHoles, target], { signal });
  }

  /** The absolute paths in a snapshot that have at most `depth` parts. */
  async listPaths(id: string, depth: number, { signal }: Abortable): Promise<readonly string[]> {
    const paths: string[] = [];
    const consume = async (output: AsyncIterable<Uint8Array>) => {
      for await (const line of createInterface({ input: Readable.from(output) })) {
        const { path }: { path?: unknown } = JSON.parse(line);
        if (typeof path === "string" && path.split("/").length - 1 <= depth) paths.push(path);
      }
    };
    await this.#run(["ls", id, "--json", "--no-lock"], { consume, signal });
    return paths;
  }

  /** Deletes snapshots. Their space is freed by {@link prune}. */
  async forget(ids: readonly string[], options: Abortable): Promise<void> {
    if (ids.length === 0) return;
    let stderr = "";
    for (const batch of toBatches(ids)) {
      const result = await this.#runUnlocked(["forget", ...batch], options);
      if (result.status !== 0 && !undeleted.test(result.stderr)) throw this.#toError(result);
      stderr = result.stderr;
      if (undeleted.test(stderr)) break;
    }
    // Some versions exit with 0 although they have deleted nothing.
    const present = new Set((await this.#listFiles(options)).map(shortId));
    if (ids.some((id) => present.has(id))) throw this.#toDeletionError(stderr);
  }

  async prune(options: Abortable): Promise<void> {
    const result = await this.#runUnlocked(["prune"], options);
    if (undeleted.test(result.stderr)) throw this.#toDeletionError(result.stderr);
    if (result.status !== 0) throw this.#toError(result);
  }

  /** Verifies the structure, and reads one part of the data. Parts count from 1. */
  async check(subset: { readonly part: number; readonly parts: number }, options: Abortable) {
    await this.#run(["check", `--read-data-subset=${subset.part}/${subset.parts}`], options);
  }

  #order(snapshots: Listing["snapshots"]): Listing["snapshots"] {
    return orderSnapshots(snapshots, this.#options.clock.now());
  }

  /** The full ids of the snapshots, readable or not. */
  async #listFiles(options: Abortable): Promise<readonly string[]> {
    return (
      (await this.#run(["list", "snapshots", "--no-lock"], options)).match(/^[\da-f]{64}$/gm) ?? []
    );
  }

  /** Up to 0.19, restic warns of an unreadable snapshot and exits with 0. Later versions fail. */
  async #compareWithFiles(options: Abortable): Promise<Listing> {
    const before = await this.#listFiles(options);
    const snapshots: RepositorySnapshot[] = [];
    for (const batch of toBatches(before)) snapshots.push(...(await this.#load(batch, options)));
    const loaded = new Set(snapshots.map(({ id }) => id));
    // Another node may have deleted some meanwhile.
    const after = new Set(await this.#listFiles(options));
    return {
      snapshots: this.#order(snapshots),
      unreadable: before.filter((id) => after.has(id) && !loaded.has(shortId(id))).map(shortId),
    };
  }

  /** Leaves out the snapshots that restic fails on. */
  async #load(ids: readonly string[], options: Abortable): Promise<Listing["snapshots"]> {
    if (ids.length === 0) return [];
    const result = await this.#spawn(["snapshots", "--json", "--no-lock", ...ids], options);
    if (result.status === 0) return parseSnapshots(result.stdout);
    const others = ids.filter((id) => !result.stderr.includes(shortId(id)));
    if (others.length === ids.length) throw this.#toError(result);
    return await this.#load(others, options);
  }

  #findId(options: Abortable): Promise<string | undefined> {
    return this.open(options).catch((error: unknown) => {
      if (codeOf(error) === "not_found") return undefined;
      throw error;
    });
  }

  async #run(args: readonly string[], options: RunOptions): Promise<string> {
    const result = await this.#runUnlocked(args, options);
    if (result.status !== 0) throw this.#toError(result);
    return result.stdout;
  }

  /** Removes stale locks, and waits about a minute for live ones. */
  async #runUnlocked(args: readonly string[], options: RunOptions): Promise<ResticResult> {
    for (let retry = 0; ; retry += 1) {
      if (!args.includes("--no-lock")) await this.#options.beforeLock?.(options);
      const result = await this.#spawn(args, options);
      if (result.status === 0 || !locked.test(result.stderr) || retry === lockRetries)
        return result;
      // Jitter, because nodes that lock at the same time make each other fail.
      const delayMs =
        backoffMs(retry, { initialMs: 2_000, maxMs: 30_000 }) * (0.5 + systemRandom.next());
      await this.#options.clock.sleep(delayMs, options);
      for (const isUnwrapped of [false, true])
        await this.#spawn(["unlock"], { isUnwrapped, signal: options.signal });
    }
  }

  async #spawn(args: readonly string[], options: RunOptions): Promise<ResticResult> {
    const { cacheDirectory, clock, program } = this.#options;
    using files = new DisposableStack();
    const connection = prepareConnection(this.address, this.#credentials, files);
    if (cacheDirectory) createDirectorySync(cacheDirectory);
    const cache = cacheDirectory
      ? [`--cache-dir=${cacheDirectory}`, "--cleanup-cache"]
      : ["--no-cache"];
    const all = ["--quiet", ...cache, ...connection.args, ...args];
    const env = { ...connection.env, ...options.env, TMPDIR: cacheDirectory };
    const invocation = { stallMs: defaultStallMs, ...options, program, args: all, env, clock };
    const result = await runRestic(invocation, options);
    return { ...result, stderr: connection.readLog() + result.stderr };
  }

  #toDeletionError(stderr: string): BackupError {
    const cause = summarizeErrors(redactCredentials(stderr, this.#credentials));
    return new BackupError(
      "invalid",
      `restic could not delete from ${this.address} (${cause || "no error"}). Allow deletion, or set \`keep\` to \`forever\` if the repository is append-only.`,
    );
  }

  #toError({ status, stderr }: ResticResult): BackupError {
    const { address } = this;
    if (absent.test(stderr))
      return new BackupError(
        "not_found",
        `There is no backup repository at ${address}. Check the address.`,
      );
    if (locked.test(stderr)) {
      const holder = / by PID \d+ on \S+/.exec(stderr)?.[0] ?? "";
      return new BackupError(
        "conflict",
        `The repository ${address} is locked${holder}. Try again later: the lock of a lost host expires after 30 minutes.`,
        { reason: "repository_locked" },
      );
    }
    const remedy = remedies.find(([pattern]) => pattern.test(stderr))?.[1];
    if (remedy)
      return new BackupError("invalid", `Cannot open the repository ${address}. ${remedy}`);
    const cause = summarizeErrors(redactCredentials(stderr, this.#credentials));
    const isStalled = status === "stalled";
    return new BackupError(
      isStalled ? "timed_out" : "unreachable",
      `restic ${isStalled ? "made no progress" : "failed"} on ${address} (${cause || status}). Check the repository, its server and the secret.`,
    );
  }
}

/** Keeps command lines short. */
function* toBatches(ids: readonly string[]): Iterable<readonly string[]> {
  const size = 1_000;
  for (let start = 0; start < ids.length; start += size) yield ids.slice(start, start + size);
}

function backupArguments({ host, tags, atMs }: Labels): readonly string[] {
  return [
    "backup",
    "--json",
    `--host=${host}`,
    `--time=${new Date(atMs).toISOString().replace("T", " ").slice(0, -1)}`,
    ...Object.entries(tags).map(([key, value]) => `--tag=${key}=${encodeURIComponent(value)}`),
  ];
}

/** Reports the status lines of a backup, and returns the last other line, which is its summary. */
async function followProgress(output: AsyncIterable<Uint8Array>, { onProgress }: BackupRequest) {
  let summary = "";
  for await (const line of createInterface({ input: Readable.from(output) })) {
    const bytesDone = /"bytes_done":(\d+)/.exec(line)?.[1];
    if (!line.includes('"message_type":"status"')) summary = line;
    else if (bytesDone !== undefined) onProgress?.(Number(bytesDone));
  }
  return summary;
}

function parseSummary(stdout: string) {
  const summary = summarySchema.parse(JSON.parse(stdout.trim().split("\n").at(-1) ?? ""));
  return { id: shortId(summary.snapshot_id), bytes: summary.total_bytes_processed };
}

/** Returns the first line, which tends to have the cause, and the fatal one. */
function summarizeErrors(stderr: string): string {
  const lines = stderr
    .replace(/^\{.*?"message":"((?:\\.|[^"\\])*)".*$/gm, "$1")
    .trim()
    .split("\n");
  const chosen = new Set([lines[0], lines.find((line) => line.startsWith("Fatal: ")) ?? lines[0]]);
  return [...chosen].join("; ").replace("Fatal: ", "").slice(0, maxCauseLength);
}

/** Finds a file that restic could not read, for another reason than that it was deleted. */
function findUnreadFile(stderr: string, cwd: string): string | undefined {
  const errors = stderr.split("\n").filter((line) => line.startsWith('{"message_type":"error"'));
  // An error in an unknown format must not pass for a deleted file.
  if (errors.length === 0) return `a file in ${cwd}`;
  return errors
    .filter((line) => !/no such file|"Err":2\b/.test(line))
    .map((line) => resolve(cwd, z.object({ item: z.string() }).parse(JSON.parse(line)).item))
    .find((path) => !isDeleted(path));
}

function isDeleted(path: string): boolean {
  try {
    return lstatSync(path, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}
