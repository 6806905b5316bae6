import { chmodSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import {
  addContext,
  listContexts,
  removeContexts,
  useContext,
} from "../../../src/cli/commands/cluster/context.ts";
import { selectContext } from "../../../src/cli/session/contexts/select-context.ts";
import { qualifyCommands } from "../../../src/cli/session/qualify-commands.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { checkTargetCluster } from "../../../src/client/deploy/check-cluster.ts";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import { encodeToken } from "../../../src/transport/token.ts";

const createToken = (role: "node" | "admin") =>
  encodeToken({
    ...{ clusterId: "c1", role, tokenId: "a1", secret: "s".repeat(43), expiresAtMs: 7_200_000 },
    ...{ clusterPublicKey: "k".repeat(43), caFingerprint: "0".repeat(64) },
  });

/** Creates a user with the contexts `prod`, which is current, and `lab`. */
function createUser(t: Test) {
  const HOME = t.testdir();
  const printed: string[] = [];
  const environment = { HOME, SKEIN_TOKEN: `${createToken("admin")}\r\n` };
  const session = {
    environment,
    output: "table",
    now: () => 0,
    note: () => undefined,
    print: (text: string) => printed.push(text),
  } as unknown as Session;
  addContext(session, "prod", ["10.0.0.1,10.0.0.2", "[::1]:7000"], { namespace: "shop" });
  addContext(session, "lab", ["/run/lab.sock"], {});
  useContext(session, "prod");
  return { session, environment, printed, file: join(HOME, ".config/skein/contexts.json") };
}

t.test("flags override variables, which override the current context", async (t) => {
  const { environment } = createUser(t);
  const cases: readonly (readonly [
    flags: object,
    variables: object,
    chosen: string | undefined,
  ])[] = [
    [{}, {}, "prod"],
    [{}, { SKEIN_HOST: "", SKEIN_CONTEXT: "" }, "prod"],
    [{}, { SKEIN_CONTEXT: "lab", SKEIN_DATA_DIR: "/data" }, "lab"],
    [{}, { SKEIN_CONTEXT: "local" }, undefined],
    [{}, { SKEIN_HOST: "n1" }, undefined],
    [{}, { SKEIN_DATA_DIR: "/data" }, undefined],
    [{ context: "lab" }, { SKEIN_HOST: "n1", SKEIN_CONTEXT: "prod" }, "lab"],
    [{ host: "n1" }, { SKEIN_CONTEXT: "lab" }, undefined],
  ];
  for (const [flags, variables, chosen] of cases) {
    t.equal(
      selectContext(flags, { ...environment, ...variables })?.name,
      chosen,
      JSON.stringify([flags, variables]),
    );
  }
  t.throws(
    () => selectContext({ host: "n1", context: "lab" }, environment),
    /Give only one of them/,
  );
  t.throws(() => selectContext({}, { SKEIN_HOST: "n1", SKEIN_CONTEXT: "lab" }), /Unset one/);
  t.throws(
    () => selectContext({ context: "constructor" }, environment),
    /Use one of: local, prod, lab/,
  );
  t.equal(qualifyCommands("See: skein ls", { context: "lab" }), "See: skein --context lab ls");
});

t.test(
  "contexts are listed without tokens, and a rejected change leaves the file intact",
  async (t) => {
    const { session, environment, printed, file } = createUser(t);
    listContexts(session);
    t.match(printed.at(-1), /^prod +\* +10\.0\.0\.1, 10\.0\.0\.2, \[::1\]:7000 +shop +2h/m);
    listContexts({ ...session, output: "json" });
    t.notMatch(printed.join(""), /skein1_/);
    const before = readFileSync(file, "utf8");
    const joining = {
      ...session,
      environment: { ...environment, SKEIN_TOKEN: createToken("node") },
    };
    t.throws(() => addContext(session, "prod", ["n1"], {}), /--replace/);
    t.throws(() => addContext(session, "local", ["n1"], {}), /Invalid context name/);
    t.throws(() => addContext(session, "new", ["n1:port"], {}), /Invalid address/);
    t.throws(() => addContext(joining, "new", ["n1"], {}), /is a join token/);
    t.throws(() => removeContexts(session, ["lab", "typo"]), /no context "typo"/);
    t.equal(readFileSync(file, "utf8"), before);
    t.notOk(existsSync(`${file}.lock`));
    removeContexts(session, ["prod"]);
    t.equal(
      selectContext({}, environment),
      undefined,
      "removing the current context selects the local daemon",
    );
  },
);

t.test(
  "a world-readable, damaged or newer contexts file is rejected without quoting it",
  async (t) => {
    const { environment, file } = createUser(t);
    const good = readFileSync(file, "utf8");
    writeFileSync(file, `\uFEFF${good.replaceAll("\n", "\r\n")}`);
    t.equal(selectContext({}, environment)?.name, "prod", "a BOM and CRLF are accepted");
    for (const [text, why] of [
      [good.replace('"token": "', '"token": '), /json: it is not JSON\. Fix or remove the file\.$/],
      [good.replace('"version": 1', '"version": 2'), /version is not 1/],
      [good.replace('"hosts"', '"host"'), /"prod" needs a list/],
    ] as const) {
      writeFileSync(file, text);
      t.throws(() => selectContext({}, environment), why);
    }
    chmodSync(file, 0o644);
    t.throws(() => selectContext({}, environment), /chmod 600/);
    t.equal(
      selectContext({ context: "local" }, environment),
      undefined,
      "the local context still works",
    );
  },
);

t.test(
  "x-context matches the cluster's name, or the context's if the cluster has none",
  async (t) => {
    const isRefused = (expected: string, clusterName: string | undefined, context?: string) => {
      const status = { clusterId: "c1", clusterName, node: { name: "n1" }, nodes: { total: 1 } };
      const session = { context, client: { call: async () => status } } as unknown as Session;
      return checkTargetCluster(session, expected).then(
        () => false,
        ({ code }) => code === "conflict",
      );
    };
    const verdicts = await Promise.all([
      isRefused("prod", "prod", "work"),
      isRefused("c1", "prod"),
      isRefused("prod", undefined, "prod"),
      isRefused("prod", "staging", "prod"),
      isRefused("prod", undefined),
    ]);
    t.strictSame(verdicts, [false, false, false, true, true]);
    for (const value of ["$UNSET", "''", "[prod]"]) {
      const text = `x-context: ${value}\nservices: {web: {image: web}}`;
      const options = {
        files: [{ name: "compose.yaml", text }],
        environment: {},
        allowIgnored: true,
      };
      t.equal(parseManifest(options).kind, "invalid", `${value} does not switch it off`);
    }
  },
);
