// Lists the refs of a repository, and checks out one commit, with `git`.

import { isUtf8 } from "node:buffer";
import { mkdir, readdir, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { deadline } from "../../../../lib/async.ts";
import { type Abortable, assert } from "../../../../lib/index.ts";
import { systemClock } from "../../../../lib/io/system.ts";
import { formatBytes, formatSeconds } from "../../../../lib/units.ts";
import {
  fetchTimeoutMs,
  listTimeoutMs,
  maxOutputBytes,
  maxRepositoryBytes,
  maxRepositoryEntries,
} from "../limits.ts";
import { redactValues } from "../redact.ts";
import { parseRemoteUrl } from "../remote-url.ts";
import { type Remote, type RemoteRefs, RenderError } from "../rendered.ts";
import { createGitEnvironment, encodeBasicCredential } from "./git-environment.ts";
import { requestRefs } from "./ls-refs.ts";
import { requireProgram, runLimited } from "./run-limited.ts";

export type TreeEntry = {
  readonly path: string;
  /** The name in Git is not UTF-8, so `path` does not name the file on disk. */
  readonly isPathLossy?: boolean;
  /** In octal, as Git writes it. */
  readonly mode: string;
  readonly objectId: string;
  readonly size: number;
};

/** Causes and remedies, by the output of `git` and `ssh`. */
const explanations: readonly (readonly [RegExp, string])[] = [
  [
    /Host key verification failed/,
    "the server's host key is not the pinned one. If the server has a new key, verify it. Give --known-hosts the output of ssh-keyscan for this host and port.",
  ],
  [/Load key /, "the SSH key cannot be read. Give a private key without a passphrase."],
  [
    /Permission denied \(/,
    "the server refused the SSH key. Add it as a deploy key, and check the user in the URL.",
  ],
  [
    /could not read Username|Authentication failed|returned error: 40[13]/,
    "authentication failed. Check the URL, and give a credential that can read the repository with --username and --password-file.",
  ],
  [
    /returned error: 30\d/,
    "the server redirects. Use the repository's current clone URL, which usually ends in .git.",
  ],
  [
    /certificate verification failed|SSL certificate problem|server verification failed/,
    "the server's certificate is expired or not trusted. For a private CA, give its certificate with --ca-file.",
  ],
];

export async function listRefs(remote: Remote, { signal }: Abortable): Promise<RemoteRefs> {
  const refs =
    parseRemoteUrl(remote.url).protocol === "https" && (await requestRefs(remote, { signal }));
  if (refs) return refs;
  using resources = new DisposableStack();
  const git = await openGit(remote, resources, { timeoutMs: listTimeoutMs, signal });
  const bytes = await git(
    "ls-remote",
    "--symref",
    "--",
    remote.url,
    "HEAD",
    "refs/heads/*",
    "refs/tags/*",
  );
  const output = bytes.toString();
  // The commit of an annotated tag follows the tag, and so replaces it.
  const lines = output.matchAll(/^([\da-f]{40}|[\da-f]{64})\t(refs\/[^^\n]+)/gm);
  return {
    commits: new Map(lines.map(([, commit = "", name = ""]) => [name, commit])),
    defaultBranch: /^ref: (\S+)\tHEAD$/m.exec(output)?.[1],
  };
}

/**
 * Fetches a commit without its history into the empty `directory`, so a force-push is nothing
 * special. Symbolic links are checked out as files that contain their targets.
 */
export async function fetchCommit(
  remote: Remote,
  {
    commit,
    directory,
    signal,
  }: Abortable & { readonly commit: string; readonly directory: string },
) {
  assert(/^[\da-f]{40,64}$/.test(commit), "a commit is named by its full id");
  using resources = new DisposableStack();
  const run = await openGit(remote, resources, { timeoutMs: fetchTimeoutMs, signal });
  const [gitDirectory, root] = [join(directory, "git"), join(directory, "checkout")];
  const git = (...args: string[]) =>
    run(`--git-dir=${gitDirectory}`, `--work-tree=${root}`, ...args);
  await mkdir(root);
  await git("init", "--template=", `--object-format=${commit.length === 40 ? "sha1" : "sha256"}`);
  await mkdir(join(gitDirectory, "info"));
  // Files must have the sizes and contents that their object ids stand for.
  await writeFile(
    join(gitDirectory, "info/attributes"),
    "* -text -ident -filter -working-tree-encoding\n",
  );
  try {
    await fetchObjects(git, remote, commit);
  } catch (error) {
    throw (await hasFullPack(gitDirectory)) ? tooLarge(remote) : error;
  }
  const entries = parseTree(await git("ls-tree", "-r", "-t", "-l", "-z", commit));
  if (entries.length > maxRepositoryEntries)
    throw tooLarge(remote, `${maxRepositoryEntries} files`);
  if (entries.reduce((sum, { size }) => sum + size, 0) > maxRepositoryBytes) throw tooLarge(remote);
  await git("read-tree", "--reset", "-u", commit);
  const subject = String(await git("log", "-1", "--format=%s", commit));
  return { root, entries, subject: subject.slice(0, 200).trim().toWellFormed() };
}

/** The server speaks protocol 0, as does Git behind an sshd that does not accept `GIT_PROTOCOL`. */
class UnadvertisedError extends RenderError {}

/** Protocol 0 serves only what a ref names directly, which excludes the commit of an annotated tag. */
async function fetchObjects(
  git: (...args: string[]) => Promise<Buffer>,
  { url }: Remote,
  commit: string,
): Promise<void> {
  const fetch = (objectId: string) =>
    git(
      "fetch",
      "--quiet",
      "--depth=1",
      "--no-tags",
      "--no-recurse-submodules",
      "--",
      url,
      objectId,
    );
  try {
    await fetch(commit);
  } catch (error) {
    if (!(error instanceof UnadvertisedError)) throw error;
    // By id, since the name may move meanwhile. A tag's line precedes that of its commit.
    const tagOfCommit = new RegExp(String.raw`^([\da-f]+)\t(\S+)\n${commit}\t\2\^\{\}$`, "m");
    const tag = tagOfCommit.exec(String(await git("ls-remote", "--tags", "--", url)))?.[1];
    if (tag === undefined) throw error;
    await fetch(tag);
  }
}

async function openGit(
  remote: Remote,
  resources: DisposableStack,
  options: Abortable & { readonly timeoutMs: number },
) {
  const failure = (cause: string) =>
    new RenderError("fetch_failed", `Cannot fetch ${remote.url}: ${cause}`);
  const program = requireProgram("git");
  const env = await createGitEnvironment(remote, resources);
  const reason = failure(
    `timed out after ${formatSeconds(options.timeoutMs)}. Check that the leader can reach the server.`,
  );
  const { signal } = resources.use(deadline(systemClock, { ...options, reason }));
  return async (...args: string[]): Promise<Buffer> => {
    const outcome = await runLimited([program, ...args], { env, signal });
    if (outcome.kind === "done") return outcome.stdout;
    if (outcome.kind === "overflow")
      throw tooLarge(remote, `${formatBytes(maxOutputBytes)} of file and ref names`);
    const { stderr } = outcome;
    if (/^fatal: attempting to allocate \d+ over limit/m.test(stderr)) throw tooLarge(remote);
    if (stderr.includes("unadvertised object"))
      throw new UnadvertisedError(
        "fetch_failed",
        `Cannot fetch ${remote.url}: the branch or tag has just moved. The next poll follows it.`,
      );
    const secrets = [remote.password, encodeBasicCredential(remote)].flatMap((each) => each ?? []);
    throw failure(
      explanations.find(([pattern]) => pattern.test(stderr))?.[1] ??
        redactValues(stderr, secrets)
          .replaceAll(/^fatal: /gm, "")
          .split(/[\r\n]+/, 2)
          .join("; "),
    );
  };
}

/** A commit may have names that are not UTF-8, in folders that the source does not use. */
function parseTree(output: Buffer): readonly TreeEntry[] {
  return output
    .toString("latin1")
    .matchAll(/(\d+) \w+ (\w+) +(\S+)\t([^\0]*)\0/g)
    .map(([, mode = "", objectId = "", size, path = ""]) => {
      const name = Buffer.from(path, "latin1");
      return {
        path: name.toString(),
        isPathLossy: !isUtf8(name),
        mode,
        objectId,
        size: Number(size) || 0,
      };
    })
    .toArray();
}

/** Whether the kernel stopped the transfer at the limit on file size. */
async function hasFullPack(gitDirectory: string): Promise<boolean> {
  const directory = join(gitDirectory, "objects/pack");
  const packs = await Promise.all(
    (await readdir(directory)).map((name) => stat(join(directory, name))),
  );
  return packs.some(({ size }) => size >= maxRepositoryBytes);
}

function tooLarge({ url }: Remote, limit = formatBytes(maxRepositoryBytes)): RenderError {
  return new RenderError(
    "too_large",
    `The repository ${url} exceeds the limit of ${limit}. Move the deployment files to a smaller repository or branch.`,
  );
}
