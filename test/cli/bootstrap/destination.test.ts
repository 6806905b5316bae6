import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import {
  chooseDestination,
  findOwnClusterId,
  refuseHostsOfOtherContexts,
  saveContext,
} from "../../../src/cli/bootstrap/destination.ts";
import { Findings } from "../../../src/cli/bootstrap/findings.ts";
import type { Host } from "../../../src/cli/bootstrap/inspect-host.ts";
import { parseRequest } from "../../../src/cli/bootstrap/request.ts";
import { changeContexts, readContexts } from "../../../src/cli/session/contexts/context-file.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { matchWhole } from "../../match-whole.ts";

const production = { hosts: ["10.0.0.1"], token: "secret", namespace: "shop" };

function withProduction(t: Test): NodeJS.ProcessEnv {
  const environment = { HOME: shortDirectory(t) };
  changeContexts(environment, (file) => ({
    ...file,
    current: "production",
    contexts: { production },
  }));
  return environment;
}

function host(name: string, clusterId?: string): Host {
  return { url: `ssh://${name}`, dataDirectory: "/var/lib/skein", clusterId } as Host;
}

t.test("node add asks which cluster is meant if one is selected without a flag", async (t) => {
  const data = shortDirectory(t);
  writeFileSync(join(data, "skein.sock"), "");
  for (const [environment, flag] of [
    [withProduction(t), "--context production"],
    [{ SKEIN_CONTEXT: "other" }, "--context other"],
    [{ SKEIN_HOST: "10.0.0.1" }, "--host 10.0.0.1"],
    [{ SKEIN_DATA_DIR: data }, "--context local"],
  ] as const)
    t.throws(() => chooseDestination(["ssh://a"], {}, environment), {
      code: "usage",
      message: flag,
    });
});

t.test("node add leaves the current context as it is", async (t) => {
  const environment = withProduction(t);
  t.throws(() => chooseDestination(["ssh://a"], { new: "production" }, environment), {
    code: "conflict",
  });
  for (const flags of [{ new: "staging" }, { context: "production" }])
    saveContext(chooseDestination(["ssh://a"], flags, environment), [host("a")], environment);
  t.strictSame(readContexts(environment), {
    version: 1,
    current: "production",
    contexts: { production, staging: { hosts: ["ssh://a"] } },
  });
});

t.test("node add resumes only the cluster that it began, and only with its hosts", async (t) => {
  const environment = withProduction(t);
  saveContext({ kind: "new", context: "staging" }, [host("b")], environment);
  const destination = chooseDestination(["ssh://a", "ssh://root@b"], {}, environment);
  t.strictSame(destination, { kind: "resumed", context: "staging" });
  t.equal(
    findOwnClusterId(destination, [host("a", "foreign"), host("b", "own")], environment),
    "own",
  );
  t.equal(findOwnClusterId(destination, [host("a", "foreign"), host("b")], environment), undefined);
  t.throws(() => chooseDestination(["ssh://a"], { new: "staging" }, environment), {
    code: "conflict",
  });
});

t.test("node add refuses a reused host that would take another context with it", async (t) => {
  const environment = withProduction(t);
  saveContext({ kind: "new", context: "staging" }, [host("a"), host("b")], environment);
  const addTo = (context: string) => () => {
    const findings = new Findings();
    refuseHostsOfOtherContexts({ kind: "named", context }, [host("a")], environment, findings);
    findings.report(() => undefined);
  };
  t.throws(addTo("production"), { message: "ssh://a: Context staging still lists it" });
  t.doesNotThrow(addTo("staging"));
});

t.test("node add assigns names and addresses in order, and refuses bad arguments", async (t) => {
  const urls = ["ssh://a", "ssh://b"];
  matchWhole(t, parseRequest(urls, { name: "x,Y", advertise: "[fd00::1],10.0.0.2:80" }, []).hosts, [
    { name: "x", advertise: "[fd00::1]:7946" },
    { name: "y", advertise: "10.0.0.2:80" },
  ]);
  for (const flags of [
    { name: "x" },
    { name: "x,y z" },
    { advertise: "a," },
    { new: "local" },
    { new: "x", context: "y" },
  ])
    t.throws(() => parseRequest(urls, flags, []), { code: "usage" }, JSON.stringify(flags));
  for (const url of ["a", "ssh://a/socket", "ssh://-v"])
    t.throws(() => parseRequest([url], {}, []), { code: "usage" }, url);
});
