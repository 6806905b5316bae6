import t from "tap";
import { findRuleProblem } from "../../../src/features/oidc/check-rule.ts";
import type { TrustRuleSpec } from "../../../src/model/state/automation/trust-rule.ts";

const github = "https://token.actions.githubusercontent.com";
const gitlab = "https://gitlab.com";
const other = "https://id.example.com";
const people = { clientId: "skein" };

function check(issuer: string, text: string, more: Partial<TrustRuleSpec> = {}) {
  const claims = [...new URLSearchParams(text)].map(([name, value]) => ({ name, value }));
  return findRuleProblem({ issuer, claims, role: "deploy", ttlMs: 60_000, ...more });
}

t.test("a rule that could admit strangers is refused", async (t) => {
  const cases: readonly Parameters<typeof check>[] = [
    [github, ""],
    [github, "ref=refs/heads/main&environment=production"],
    // Anyone can register a name that was given up.
    [github, "repository=octo-org/octo-repo"],
    [github, "sub=repo:octo-org/octo-repo:ref:refs/heads/main"],
    ["https://TOKEN.actions.githubusercontent.com.:443/", "sub=repo:a/b"],
    // A job chooses its audience, so it can pass for a person.
    [github, "actor=octocat", people],
    [gitlab, "project_path=my-group/my-project"],
    [gitlab, "sub=project_path:a/b:ref_type:branch:ref:main"],
    [gitlab, "user_login=ann", people],
    ["https://accounts.google.com", "email_verified=true", people],
    [other, ""],
    [other, "build_branch=main"],
    [other, "", people],
    [other, "email_verified=true&xms_edov=true&ref=main", people],
  ];
  for (const each of cases) t.match(check(...each), /not yours\. Require/, JSON.stringify(each));
});

t.test("a rule that names its repository, group or person is accepted", async (t) => {
  const cases: readonly Parameters<typeof check>[] = [
    [github, "repository_id=74&ref=refs/heads/main"],
    [github, "repository_owner_id=65"],
    [gitlab, "project_id=20"],
    [gitlab, "groups_direct=my-group", people],
    [other, "sub=pipeline:7"],
    [other, "cognito:groups=ops", people],
    ["http://127.0.0.1:9000/realms/a", "email=ann@example.com", people],
  ];
  for (const each of cases) t.equal(check(...each), undefined, JSON.stringify(each));
});

t.test("a rule for people has no claim that they can choose, even beside a group", async (t) => {
  for (const claim of ["preferred_username", "upn", "name", "picture"]) {
    t.match(check(other, `${claim}=ann`, people), `people can choose their ${claim} `);
    t.match(check(other, `groups=staff&${claim}=ann`, people), `people can choose their ${claim} `);
  }
  t.equal(check(other, "sub=pipeline:7&name=deploy"), undefined, "a job has no profile");
});

t.test("a client's secret is refused where a stranger could use it", async (t) => {
  const client = { ...people, clientSecret: "s" };
  t.equal(check("https://accounts.google.com", "hd=example.com", client), undefined);
  t.match(check(other, "groups=ops", client), /^clientSecret: .* Register a public client/);
  t.match(check(other, "sub=a", { clientSecret: "s" }), /^clientSecret: .* Add its ID/);
});

t.test("an insecure issuer, a pattern and an admin with namespaces are refused", async (t) => {
  const issuers = [
    "http://id.example.com",
    "http://127.0.0.1.example.com",
    "https://ann@id.example.com",
    "https://id.example.com/?a",
    "id.example.com",
  ];
  for (const issuer of issuers) t.match(check(issuer, "sub=a"), /^issuer: /, issuer);
  t.match(check(other, "sub=repo:octo-org/*"), /compared exactly/);
  t.match(check(other, "sub=a", { role: "admin", namespaces: ["shop"] }), /^namespaces: /);
});
