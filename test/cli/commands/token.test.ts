import t from "tap";
import type { CreatedToken } from "../../../src/api/contract/index.ts";
import { createToken, revokeTokens } from "../../../src/cli/commands/cluster/token.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { quietSession } from "../views.ts";

type Options = Partial<Parameters<typeof createToken>[1]>;

/** Runs `token create` and returns its request, stdout and stderr. */
async function create(
  options: Options,
  {
    isTerminal,
    output = "table",
    namespace,
  }: { isTerminal: boolean; namespace?: string; output?: Session["output"] },
) {
  const result = { request: {}, stdout: "", stderr: "" };
  const created: CreatedToken = {
    ...{ id: "a1", role: "node", status: "valid", expiresAt: "", usesLeft: null },
    ...{ token: "skein1_x", joinCommand: "SKEIN_TOKEN=skein1_x skein daemon --join a:1" },
  };
  const client = {
    call: async (route: string, { body }: { readonly body: object }) => {
      if (route === "status") return { version: "1.2.3+b4c2e398" };
      if (route === "listNamespaces") return [{ namespace: "shop" }, { namespace: "shop-prod" }];
      result.request = body;
      return created;
    },
  } as unknown as Session["client"];
  const session = quietSession(client, {
    output,
    namespace,
    print: (text) => {
      result.stdout += text;
    },
    note: (text) => {
      result.stderr += text;
    },
  });
  await createToken(session, { role: "node", ttl: "24h", ...options }, isTerminal);
  return result;
}

const ttlMs = 86_400_000;

t.test("in a script, token create prints only a token with unlimited uses", async (t) => {
  const result = await create({ uses: "any" }, { isTerminal: false });
  t.strictSame(result, { request: { role: "node", ttlMs }, stdout: "skein1_x\n", stderr: "" });
  const json = await create({}, { isTerminal: true, output: "json" });
  t.strictSame(json.request, { role: "node", ttlMs });
  t.equal(JSON.parse(json.stdout).token, "skein1_x");
});

t.test("in a script, a join token without --uses stays unlimited, with a warning", async (t) => {
  t.strictSame(await create({}, { isTerminal: false }), {
    request: { role: "node", ttlMs },
    stdout: "skein1_x\n",
    stderr:
      "warning: this token admits any number of nodes for 24h. Limit it with --uses 1, or confirm with --uses any\n",
  });
  t.equal((await create({ role: "viewer" }, { isTerminal: false })).stderr, "", "an API token");
});

t.test("on a terminal, token create prints a single-use token and the join command", async (t) => {
  const result = await create({}, { isTerminal: true });
  t.strictSame(result.request, { role: "node", ttlMs, uses: 1 });
  t.match(
    result.stderr,
    /valid for 1 node.*\n {2}sudo npx -y \.\/skein-1\.2\.3\.tgz install --join a:1 --token skein1_x\n.*\n {2}SKEIN_TOKEN=/,
  );
  t.strictSame((await create({ uses: "3" }, { isTerminal: true })).request, {
    ...{ role: "node", ttlMs, uses: 3 },
  });
  const any = await create({ uses: "any" }, { isTerminal: true });
  t.strictSame(any.request, { role: "node", ttlMs });
  t.match(any.stderr, /valid for any number of nodes/);
});

t.test("-n on a join token causes a warning", async (t) => {
  const { stderr } = await create({ namespaces: ["shop"], uses: "1" }, { isTerminal: false });
  t.match(stderr, /^warning: a join token applies to the whole cluster.* use --role deploy\n$/);
});

t.test("--uses must be a whole number, and applies only to join tokens", async (t) => {
  const admin = create({ role: "admin", uses: "1" }, { isTerminal: false });
  await t.rejects(admin, { code: "usage", message: /--uses limits how many nodes.*short --ttl/ });
  t.strictSame((await create({ role: "admin" }, { isTerminal: true })).request, {
    ...{ role: "admin", ttlMs },
  });
  for (const uses of ["0", "-1", "1.5", "many", ""]) {
    const message = `--uses takes a whole number from 1, or any, not "${uses}". Write how many nodes may join`;
    await t.rejects(create({ uses }, { isTerminal: false }), { code: "usage", message });
  }
});

t.test("an API token is never wider than the selected namespace", async (t) => {
  const typed = create({ role: "admin", namespaces: ["shop"] }, { isTerminal: false });
  await t.rejects(typed, { code: "usage", message: /-n limits it to shop/ });
  const selected = { isTerminal: false, namespace: "shop" };
  await t.rejects(create({ role: "admin" }, selected), { code: "usage", message: /selects shop/ });
  t.strictSame((await create({ role: "deploy" }, selected)).request, {
    role: "deploy",
    ttlMs,
    namespaces: ["shop"],
  });
  t.strictSame((await create({}, selected)).request, { role: "node", ttlMs });
});

t.test(
  "a prefix limits a token, and the namespaces that it covers already are named",
  async (t) => {
    const script = { isTerminal: false, namespace: "blog" };
    const result = await create({ role: "deploy", namespacePrefix: ["shop-"] }, script);
    t.strictSame(result.request, { role: "deploy", ttlMs, namespaces: ["shop-*"] });
    t.match(result.stderr, "exist already: shop-prod. If");
    await t.rejects(create({ role: "deploy", namespacePrefix: ["shop"] }, script), /end with "-"/);
    for (const role of ["admin", "node"])
      await t.rejects(
        create({ role, namespacePrefix: ["pr-"] }, script),
        /the whole cluster/,
        role,
      );
  },
);

/** Revokes Ann's token. `createdBy` is the audit log, which fails without it. */
async function revokeAnn(createdBy?: Readonly<Record<string, readonly string[]>>) {
  const result = { revoked: Array.of<string>(), stderr: "" };
  const call = async (route: string, input: { query: { by: string }; params: { id: string } }) => {
    if (route === "revokeToken") return result.revoked.push(input.params.id);
    if (route === "listTokens")
      return [
        { id: "ci", role: "deploy", name: "pipeline", status: "valid" },
        { id: "spare", role: "admin", status: "valid" },
        { id: "old", role: "viewer", status: "expired" },
        { id: "bob", role: "admin", status: "valid" },
      ];
    if (route !== "listAudit" || createdBy === undefined) throw new Error("unavailable");
    const objects = input.query.by.split(",").flatMap((id) => createdBy[id] ?? []);
    return { records: objects.map((object) => ({ object })) };
  };
  const note = (text: string) => {
    result.stderr += text;
  };
  await revokeTokens(quietSession({ call } as unknown as Session["client"], { note }), ["ann"]);
  return result;
}

t.test("revoking a token names the valid ones that it has created, and keeps them", async (t) => {
  const { revoked, stderr } = await revokeAnn({
    ann: ["token/ci", "token/old", "token/gone", "policy/bob"],
    gone: ["token/spare"],
  });
  t.strictSame(revoked, ["ann"]);
  t.match(stderr, "  ci (pipeline, deploy)\n  spare (admin)\n");
  t.match(stderr, /skein token revoke ci spare\n$/);
  t.strictSame(await revokeAnn({}), { revoked: ["ann"], stderr: "" }, "it has created none");
  t.strictSame(await revokeAnn(), { revoked: ["ann"], stderr: "" }, "the audit log is unavailable");
});
