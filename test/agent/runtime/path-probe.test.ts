import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import t from "tap";
import { HostPaths } from "../../../src/agent/runtime/io/docker/volumes/host-paths.ts";
import { shortDirectory } from "../../e2e/directory.ts";

const options = { signal: new AbortController().signal };

t.test("a probe distinguishes an emptied directory from a replaced one", async (t) => {
  const paths = new HostPaths(async () => true);
  const data = `${shortDirectory(t)}/data`;
  t.equal(await paths.probe(data, options), undefined);
  mkdirSync(`${data}/lost+found`, { recursive: true });
  writeFileSync(`${data}/.gitkeep`, "");
  writeFileSync(`${data}/rows`, "1");
  const filled = await paths.probe(data, options);
  t.equal(filled?.isEmpty, undefined);
  symlinkSync(data, `${data}.link`);
  t.strictSame(await paths.probe(`${data}.link`, options), filled);
  rmSync(`${data}/rows`);
  t.strictSame(await paths.probe(data, options), { ...filled, isEmpty: true });
  renameSync(data, `${data}.old`);
  mkdirSync(data);
  const replaced = await paths.probe(data, options);
  t.not(replaced?.identity, filled?.identity);
  t.not(replaced?.shareId, filled?.shareId);
});

t.test("a containerized daemon asks the engine, and uses the cache only if allowed", async (t) => {
  const onHost = new Set(["/srv/a"]);
  const paths = new HostPaths(async (path) => onHost.has(path));
  t.equal(
    await paths.probe("/etc", options),
    undefined,
    "the daemon's own filesystem does not count",
  );
  t.strictSame(await paths.probe("/srv/a", options), {});
  onHost.clear();
  t.strictSame(await paths.probe("/srv/a", { ...options, allowsCached: true }), {});
  t.equal(await paths.probe("/srv/a", options), undefined);
});
