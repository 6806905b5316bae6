import { readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { replaceInHostsFile } from "../../../../src/agent/runtime/io/docker/address/hosts-file.ts";

const [from, to] = ["172.17.0.2", "198.18.1.4"];

t.test("only the container's own address is replaced in its hosts file", async (t) => {
  const path = join(t.testdir({ hosts: `${from}\tweb\n${from}0\tother\n` }), "hosts");
  await replaceInHostsFile(path, from, to);
  t.equal(readFileSync(path, "utf8"), `${to}\tweb\n${from}0\tother\n`);
});

t.test("a hosts file that the container has inflated is not read", async (t) => {
  const path = join(t.testdir({ hosts: "#".repeat(2 ** 20 + 1) }), "hosts");
  await t.rejects(replaceInHostsFile(path, from, to), /is too large/);
});
