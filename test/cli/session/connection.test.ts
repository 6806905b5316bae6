import { join } from "node:path";
import t from "tap";
import { connect, findLocalSocket } from "../../../src/cli/session/connection.ts";
import { encodeToken } from "../../../src/transport/index.ts";

const token = encodeToken({
  clusterId: "c1",
  role: "admin",
  tokenId: "ab",
  secret: "a-secret-of-some-length",
  clusterPublicKey: "k".repeat(43),
  caFingerprint: "0".repeat(64),
  expiresAtMs: 1,
});

t.test("SKEIN_DATA_DIR selects its own daemon, even if only another one runs", async (t) => {
  const home = t.testdir({ ".local": { share: { skein: { "skein.sock": "" } } } });
  const find = (directory: string) => findLocalSocket({ HOME: home, SKEIN_DATA_DIR: directory });
  t.equal(find(join(home, "stopped")), join(home, "stopped/skein.sock"));
  t.equal(find("/var/lib/skein/"), "/run/skein/skein.sock");
});

t.test("the token for a remote node comes from a file or the environment", async (t) => {
  const directory = t.testdir({ good: `${token}\n`, bad: "nonsense" });
  const [good, bad] = [join(directory, "good"), join(directory, "bad")];
  // Nothing listens on port 1, so "unreachable" shows that the token was valid.
  const failure = async (tokenFile: string | undefined, environment: NodeJS.ProcessEnv) => {
    const client = connect({ host: "127.0.0.1:1", ...(tokenFile && { tokenFile }) }, environment);
    const signal = AbortSignal.timeout(20_000);
    return await client.call("status", { signal }).then(String, (error) => error.code);
  };
  t.equal(await failure(good, {}), "unreachable");
  t.equal(await failure(undefined, { SKEIN_TOKEN_FILE: good }), "unreachable");
  const both = { SKEIN_TOKEN: token, SKEIN_TOKEN_FILE: bad };
  t.equal(await failure(undefined, both), "unreachable", "SKEIN_TOKEN overrides the file");
  t.equal(await failure(good, { SKEIN_TOKEN: "nonsense" }), "unreachable", "a flag wins");
  t.equal(await failure(bad, { SKEIN_TOKEN: token }), "bad_token");
  t.throws(() => connect({ host: "n1" }, {}), { code: "usage", message: /--token-file/ });
  t.throws(() => connect({ host: "n1", tokenFile: join(directory, "none") }, {}), {
    code: "usage",
    message: /Cannot read the token file/,
  });
  t.ok(connect({ host: "/run/socket" }, {}), "the local socket needs none");
});
