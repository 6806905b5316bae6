import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { findAbandonedPrefixes, prefixOf } from "../../scripts/leftovers/owner.ts";
import { removeLeftovers } from "../../scripts/leftovers/remove.ts";

const skip = process.getuid?.() === 0 ? false : "needs root, to mount and to create namespaces";

t.test("only the names of a process that has ended are abandoned", async (t) => {
  const { pid: ended } = spawnSync("true");
  const names = [
    `${prefixOf(ended)}a`,
    `${prefixOf(ended)}b`,
    `${prefixOf(process.pid)}a`,
    "other",
  ];
  t.strictSame([...findAbandonedPrefixes(names)], [prefixOf(ended)]);
});

t.test("an owner's namespaces, mounts and files go, and no others", { skip }, async (t) => {
  const [mine, other] = [`${prefixOf(process.pid)}mine`, `${prefixOf(process.pid)}other`];
  const mounted = t.testdir({ file: "kept" });
  const pathsOf = (owner: string) => [join(tmpdir(), owner), `/run/netns/${owner}-1`];
  for (const owner of [mine, other]) {
    const mountPoint = join(tmpdir(), owner, "a mount");
    mkdirSync(mountPoint, { recursive: true });
    execFileSync("mount", ["--bind", mounted, mountPoint]);
    execFileSync("ip", ["netns", "add", `${owner}-1`]);
  }

  await removeLeftovers(mine);
  t.strictSame(pathsOf(mine).filter(existsSync), []);
  t.notMatch(readFileSync("/proc/self/mounts", "utf8"), mine);
  t.strictSame(pathsOf(other).filter(existsSync), pathsOf(other));
  t.equal(readFileSync(join(mounted, "file"), "utf8"), "kept", "what was mounted is not deleted");
  await removeLeftovers(other);
});
