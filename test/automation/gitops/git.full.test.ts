import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, statSync, symlinkSync, unlinkSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { join } from "node:path";
import t from "tap";
import { Checkout } from "../../../src/automation/gitops/render/io/checkout.ts";
import { fetchCommit, listRefs } from "../../../src/automation/gitops/render/io/git.ts";
import { requestRefs } from "../../../src/automation/gitops/render/io/ls-refs.ts";
import { parseRemoteUrl } from "../../../src/automation/gitops/render/remote-url.ts";
import type { Remote } from "../../../src/automation/gitops/render/rendered.ts";
import { failureOf, needs, signal, startRendering } from "./render-harness.ts";

const { server, repository, writeOutside } = await startRendering(t);
const { https, ssh } = repository;
const options = needs("/usr/sbin/sshd");
const fetch = (remote: Remote, commit: string, own = signal) =>
  fetchCommit(remote, { commit, directory: mkdtempSync(join(server.root, "fetch-")), signal: own });
const first = await repository.commit({ file: "1" });

for (const [name, remote] of Object.entries({ https, ssh })) {
  t.test(`${name}: a force-push and a moved tag are followed`, options, async (t) => {
    for (const content of ["2", "3"]) {
      await repository.git("reset", "--hard", first);
      const commit = await repository.commit({ file: content }, `Set ${content}\n\nBody`);
      await repository.git("tag", "--force", "--message=Release", "v1");
      const expected = {
        commits: new Map([
          ["refs/heads/main", commit],
          ["refs/tags/v1", commit],
        ]),
        defaultBranch: "refs/heads/main",
      };
      t.strictSame(await listRefs(remote, { signal }), expected);
      if (remote === https) t.strictSame(await requestRefs(remote, { signal }), expected);
      const { root, subject } = await fetch(remote, commit);
      t.strictSame(
        [readFileSync(join(root, "file"), "utf8"), subject],
        [content, `Set ${content}`],
      );
    }
    t.equal((await fetch(remote, first)).entries.length, 1, "and an earlier commit can be fetched");
  });
}

t.test("an annotated tag behind the branch is fetched with protocol 0", options, async (t) => {
  server.faults.hasOldProtocol = true;
  t.teardown(() => delete server.faults.hasOldProtocol);
  const tagged = await repository.commit({ file: "tagged" }, "Tagged");
  await repository.git("tag", "--force", "--message=Release", "v1");
  await repository.commit({ file: "later" });
  t.equal((await fetch(ssh, tagged)).subject, "Tagged");
  t.match(await failureOf(fetch(ssh, first)), /^fetch_failed: .*has just moved/);
});

t.test("a link whose name is not UTF-8 does not block the rest of a commit", options, async (t) => {
  const directory = await repository.git("rev-parse", "--show-toplevel");
  const odd = Buffer.concat([Buffer.from(join(directory, "caf")), Buffer.of(0xe9)]);
  symlinkSync("file", odd);
  const commit = await repository.commit({ file: "1", "caf\u00e9": { link: "file" } });
  const { root, entries } = await fetch(https, commit);
  t.equal(new Checkout(root, entries).read("caf\u00e9").toString(), "1");
  unlinkSync(odd);
});

t.test("keys and passwords may be saved with a BOM and CRLF", options, async (t) => {
  const save = (text: string) => `\ufeff${text.replaceAll("\n", "\r\n")}`;
  for (const remote of [
    { ...ssh, sshKey: save(ssh.sshKey), knownHosts: save(ssh.knownHosts) },
    { ...https, password: save(https.password), caCertificate: save(https.caCertificate) },
  ])
    t.equal(await failureOf(listRefs(remote, { signal })), "no error");
});

t.test("a wrong credential, host key or certificate is named as the cause", options, async (t) => {
  const read = (name: string) => readFileSync(join(server.root, name), "utf8");
  const cases: [Remote, RegExp][] = [
    [{ ...https, password: "wrong" }, /authentication failed/],
    [{ ...https, caCertificate: undefined }, /certificate is expired or not trusted/],
    [{ ...https, url: `${https.url}x` }, /not found/],
    [{ ...ssh, sshKey: read("host_key") }, /refused the SSH key/],
    [{ ...ssh, sshKey: "text" }, /key cannot be read/],
    [
      { ...ssh, knownHosts: `${ssh.knownHosts.split(" ")[0]} ${read("ssh_key.pub")}` },
      /not the pinned one/,
    ],
    [{ ...ssh, knownHosts: undefined }, /needs a private key and the server's host key/],
  ];
  for (const [remote, cause] of cases)
    t.match(await failureOf(listRefs(remote, { signal })), cause);
});

t.test("the password is neither quoted nor sent after a redirect", options, async (t) => {
  t.teardown(() => delete server.faults.respond);
  server.faults.respond = (_, response) =>
    response.writeHead(500, { "content-type": "text/plain" }).end(`bad ${https.password}`);
  t.match(await failureOf(fetch(https, first)), "bad [redacted]");
  server.faults.respond = ({ url }, response) => {
    t.notMatch(url, "moved");
    response.writeHead(301, { location: "/moved.git/info/refs?service=git-upload-pack" }).end();
  };
  t.match(await failureOf(listRefs(https, { signal })), "the server redirects");
});

t.test("cancelling ends a fetch from a silent server", options, async (t) => {
  t.teardown(() => delete server.faults.respond);
  const arrived = Promise.withResolvers<ServerResponse>();
  server.faults.respond = (_, response) => arrived.resolve(response);
  const cancellation = new AbortController();
  const failure = failureOf(fetch(https, first, cancellation.signal));
  const closed = once(await arrived.promise, "close");
  cancellation.abort(new Error("no longer the leader"));
  t.match(await failure, "no longer the leader");
  await closed;
});

t.test("the node's Git configuration and umask have no effect", options, async (t) => {
  const config = writeOutside(".gitconfig", "[not valid");
  const before = { env: process.env, umask: process.umask(0o077) };
  process.env = {
    ...process.env,
    HOME: server.root,
    GIT_CONFIG_GLOBAL: config,
    GIT_SSH_COMMAND: "false",
  };
  t.teardown(() => {
    process.env = before.env;
    process.umask(before.umask);
  });
  t.equal(statSync(join((await fetch(ssh, first)).root, "file")).mode & 0o777, 0o644);
});

t.test("a repository above a limit is refused", options, async (t) => {
  const large = await server.createRepository("large");
  await large.git("config", "core.compression", "1");
  await large.git("config", "pack.window", "0");
  const refusal = async (commit: string) => await failureOf(fetch(large.https, commit));
  const [half, bySize] = [51 * 2 ** 20, /^too_large: .* limit of 100 MiB/];
  t.match(await refusal(await large.commit({ a: Buffer.alloc(2 * half) })), bySize, "one file");
  t.match(
    await refusal(await large.commit({ a: Buffer.alloc(half), b: Buffer.alloc(half) })),
    bySize,
    "the checkout",
  );
  await large.git("config", "core.compression", "0");
  t.match(
    await refusal(await large.commit({ a: randomBytes(half), b: randomBytes(half) })),
    bySize,
    "the transfer",
  );
  const empty = await large.git("hash-object", "-w", "/dev/null");
  const input = Array.from({ length: 50_001 }, (_, name) => `100644 blob ${empty}\t${name}\n`).join(
    "",
  );
  const tree = execFileSync("git", ["mktree"], { cwd: large.directory, input }).toString().trim();
  t.match(
    await refusal(await large.git("commit-tree", "-m", "Many", tree)),
    /^too_large: .* 50000 files/,
  );
  t.equal(
    await refusal(await large.commit({ a: "", b: null })),
    "no error",
    "history does not count",
  );
});

t.test("parseRemoteUrl accepts only HTTPS and SSH, without a password", async (t) => {
  for (const url of ["git@example.com:a/b.git", "ssh://git@[::1]:22/~a/b"])
    t.equal(parseRemoteUrl(url).protocol, "ssh");
  for (const url of [
    "/srv/a",
    "file:///a",
    "http://h/a",
    "git://h/a",
    "ext::a",
    "-o:a",
    "ssh://-o/a",
    "h:-a",
    "https://u:p@h/a",
    "https://h/a?token=1",
  ])
    t.throws(() => parseRemoteUrl(url), { code: "usage" }, url);
});
