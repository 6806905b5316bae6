// Runs the command that makes Redis save against the real server.

import { execFileSync, spawnSync } from "node:child_process";
import t, { type Test } from "tap";
import { assert } from "../../../src/lib/index.ts";
import { redisSaveHook } from "../../../src/model/state/backups/database-tools/redis.ts";
import { template } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { buildImage } from "../../e2e/images/build.ts";
import { notLong } from "../../tier.ts";
import { until } from "../../until.ts";

const skip = notLong ?? false;
const timeout = 900_000;
t.setTimeout(timeout);

const image = "skein-test/redis:1";
const password = "two $words";

/** Sets a key, runs the hook, and returns its result with what the server's files then have. */
async function save(
  t: Test,
  command: string[],
  { login = ["-a", password], variables = [""] } = {},
) {
  const toFlags = (all: readonly string[]) => all.filter(Boolean).map((each) => `--env=${each}`);
  const flags = toFlags([`SECRET=${password}`, ...variables]);
  const run = ["run", "--detach", "--network=none", ...flags, image, ...command];
  const id = execFileSync("docker", run, { encoding: "utf8" }).trim();
  t.teardown(() => execFileSync("docker", ["rm", "--force", "--volumes", id]));
  const exec = (...argv: string[]) => spawnSync("docker", ["exec", ...argv], { encoding: "utf8" });
  const set = () => exec(id, "redis-cli", ...login, "set", "order", "teapot").stdout === "OK\n";
  await until("the key is set", set, { pollMs: 300 });
  const hook = redisSaveHook(template({ image: "redis:8", command }));
  assert(hook, "the server needs a save");
  const environment = Object.entries(hook.environment).map((pair) => pair.join("="));
  const { status, stderr } = exec(...toFlags(environment), id, ...hook.command);
  return { status, stderr, files: exec(id, "grep", "-rl", "teapot", "/data").stdout.trim() };
}

t.test("Redis saves its last write, wherever its password is", { skip, timeout }, async (t) => {
  buildImage(image, shortDirectory(t));
  const saved = { status: 0, stderr: "", files: "/data/dump.rdb" };
  const script = (text: string) => ["sh", "-c", text];
  const fromInput = (more = "") =>
    script(`printf 'requirepass "%s"\\n${more}' "$SECRET" | redis-server -`);
  t.strictSame(await save(t, ["redis-server"], { login: [] }), saved, "by default");
  const login = ["-a", password, "-p", "7000"];
  const direct = ["redis-server", "--port", "7000", "--requirepass", password];
  t.strictSame(await save(t, direct, { login }), saved, "in its command");
  t.strictSame(await save(t, script('redis-server --requirepass "$SECRET"')), saved, "in a script");
  const file = `printf 'port 7000\\nrequirepass "%s"\\n' "$SECRET" >/r.conf; redis-server /r.conf`;
  t.strictSame(await save(t, script(file), { login }), saved, "in its settings");
  for (const name of ["REDISCLI_AUTH", "REDIS_PASSWORD"])
    t.strictSame(await save(t, fromInput(), { variables: [`${name}=${password}`] }), saved, name);

  t.match(await save(t, fromInput()), { status: 1, stderr: /NOAUTH/ }, "it is unknown");
  t.match(await save(t, fromInput("appendonly yes\\n")), { status: 0, files: /aof$/ }, "a log");
  const cache = script(`echo 'save ""' | redis-server -`);
  t.strictSame(await save(t, cache, { login: [] }), { ...saved, files: "" }, "a cache");
  const unwritable = ["redis-server", "--dir", "/proc"];
  t.match(await save(t, unwritable, { login: [] }), { status: 1, stderr: /BGSAVE has failed/ });
});
