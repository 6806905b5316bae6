import t from "tap";
import type { ChallengeProbeResult } from "../../../src/features/certificates/challenge-types.ts";
import {
  findDeadAddresses,
  isInZones,
  selectChallengeTypes,
} from "../../../src/features/certificates/index.ts";
import { keysNeededOn } from "../../../src/features/secrets/index.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { desiredCertificates } from "../../../src/model/state/certificates/desired-certificates.ts";
import { CertificateError } from "../../../src/model/state/certificates/errors.ts";
import {
  chooseIssuer,
  issuerWarnings,
} from "../../../src/model/state/certificates/issuer-choice.ts";
import {
  checkOrderRateLimit,
  dayMs,
  dueAtMs,
  recordCertificateFailure,
  retainUntilMs,
} from "../../../src/model/state/certificates/schedule.ts";
import {
  certificateViews,
  certificateWarnings,
  redirectsToHttps,
} from "../../../src/model/state/certificates/views.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import type {
  ClusterState,
  Command,
  HostRecord,
  NodeReport,
} from "../../../src/model/state/index.ts";
import { applyAll, clusterAtVersion, upgrade } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { reportEntry } from "../../model/state/reports.ts";
import { describeOutcome, put, stateAfter } from "../../model/state/states.ts";
import { certificate, envelope, issuer, putHost, routing, rule } from "./states.ts";

const host = "a.test";
const desired = { host, source: issuer, secrets: [] };
const hourMs = dayMs / 24;

function facts(state: ClusterState, ...overrides: readonly Partial<NodeReport>[]) {
  const reports = new Map(
    overrides.map((each, i) => reportEntry(`n${i + 1}`, { httpsPort: 443, ...each })),
  );
  return { state, observations: { members: new Map(), reports } };
}

t.test(
  "one node's issuer setting applies to the cluster, even while that node is down",
  async (t) => {
    const [fresh, committed] = [stateAfter(), routing([])];
    t.equal(chooseIssuer(facts(fresh, {}, { issuer: "local" })), "local");
    t.equal(chooseIssuer(facts(committed, {})), issuer);
    t.match(chooseIssuer(facts(committed, {}, {})), /letsencrypt/);
    const split = facts(committed, { issuer: "local" }, { issuer });
    t.equal(chooseIssuer(split), issuer);
    matchWhole(t, issuerWarnings(split), [{ message: /a different one is configured on n1\./ }]);
    t.equal(
      chooseIssuer(facts(committed, { httpsPort: undefined }, { httpsPort: undefined })),
      "off",
    );
  },
);

t.test("reserved names never go to the default issuer, and localhost to none", async (t) => {
  const defaultIssuer = chooseIssuer(facts(stateAfter(), {}, {}));
  const sourceAt = (issuer: string, name: string) =>
    desiredCertificates(routing([rule(name)], { kind: "put_https", shared: { issuer } })).get(name)
      ?.source;
  for (const name of ["localhost", "a.localhost", "10.0.0.1"])
    t.equal(sourceAt(issuer, name), "local");
  for (const name of "a.test *.a.example example.com a.example.org a.internal a.local nas".split(
    " ",
  )) {
    t.strictSame([sourceAt(defaultIssuer, name), sourceAt(issuer, name)], ["local", issuer], name);
  }
  t.equal(sourceAt(defaultIssuer, "test.not-a-test"), defaultIssuer);
});

t.test(
  "a certificate is renewed with a third of its lifetime left, on request, or for a new issuer",
  async (t) => {
    const record = { certificate: certificate() };
    t.equal(dueAtMs(desired, record, 1), 600);
    t.equal(dueAtMs(desired, { ...record, isRenewalAsked: true }, 1), 0);
    const local = { ...desired, source: "local" };
    t.equal(dueAtMs(local, record, 1), 0, "another issuer");
    const ahead = { ...certificate("local", 99 * dayMs), sinceMs: 9 * dayMs };
    t.equal(dueAtMs(local, { certificate: ahead }, 1), 0, "signed by a clock that was ahead");
    t.equal(
      retainUntilMs({ certificate: ahead, orderedAtMs: [0] }),
      99 * dayMs,
      "kept without a route",
    );
  },
);

/** Returns the times of the attempts within a period, if they fail with these codes in rotation. */
function attemptTimes(withinMs: number, ...codes: readonly CertificateError["code"][]): number[] {
  const times: number[] = [];
  let record: HostRecord = {};
  for (let nowMs = 0; nowMs < withinMs; nowMs = dueAtMs(desired, record, nowMs)) {
    const error = new CertificateError(codes[times.length % codes.length] ?? "away", {
      cause: "",
      remedy: "",
    });
    record = recordCertificateFailure(record, error, { source: issuer, nowMs });
    times.push(nowMs);
  }
  return times;
}

t.test("failures are backed off within the issuer's limits", async (t) => {
  t.equal(attemptTimes(hourMs, "refused").length, 4);
  t.equal(attemptTimes(hourMs, "refused", "away").length, 7, "an outage does not reset the count");
  t.equal(attemptTimes(dayMs, "away").length, 56);
  t.equal(attemptTimes(dayMs, "limit").length, 24);
  const error = new CertificateError("away", { cause: "", remedy: "" });
  const ahead = recordCertificateFailure({}, error, { source: issuer, nowMs: 365 * dayMs });
  t.equal(dueAtMs(desired, ahead, 1), 0, "a wait by a clock that was a year ahead");
  const busy = routing([], putHost(host, { orderedAtMs: Array(280).fill(0) }));
  t.throws(() => checkOrderRateLimit(busy, hourMs), { code: "limit", waitMs: 2 * hourMs });
  t.doesNotThrow(() => checkOrderRateLimit(busy, 3 * hourMs));
});

t.test(
  "an order requires a host name that points to the cluster, and uses an open port",
  async (t) => {
    const at = (http: ChallengeProbeResult["http"], tls = http, address = "192.0.2.1") => ({
      address,
      http,
      tls,
    });
    const types = (...probes: readonly ChallengeProbeResult[]) =>
      selectChallengeTypes(host, probes, false);
    t.strictSame(types(at("ours"), at("closed")), ["http-01", "tls-alpn-01"]);
    t.strictSame(types(at("closed", "ours")), ["tls-alpn-01"]);
    t.strictSame(types(at("ours"), at("closed", "ours")), ["tls-alpn-01", "http-01"]);
    t.equal(selectChallengeTypes(host, [at("ours")], true).at(-1), "dns-01");
    t.equal(selectChallengeTypes(host, [at("ours", "ours", "10.0.0.1")], true)[0], "dns-01");
    t.strictSame(
      selectChallengeTypes(host, [at("closed")], true),
      ["http-01", "tls-alpn-01"],
      "behind NAT without hairpinning, the issuer is tried",
    );
    const remedy = /NAT.*\/etc\/hosts/;
    t.throws(() => selectChallengeTypes("*.a.test", [at("closed")], true), {
      code: "setup",
      remedy,
    });
    t.throws(() => types(at("other")), { code: "setup", remedy }, "the router itself may respond");
    t.throws(
      () => types(at("ours"), at("other", "other", "192.0.2.9")),
      /resolves to 192\.0\.2\.9, /,
    );
    t.throws(() => selectChallengeTypes("*.a.test", [at("ours")], false), /has no DNS hook/);
    t.throws(() => selectChallengeTypes("*.a.test", [], true), /no address/);
  },
);

t.test("one dead address among several makes the DNS hook the first choice", async (t) => {
  const alive = { address: "192.0.2.1", http: "ours", tls: "ours" } as const;
  const dead = { address: "192.0.2.9", http: "closed", tls: "closed" } as const;
  t.equal(selectChallengeTypes(host, [alive, dead], true)[0], "dns-01");
  t.strictSame(findDeadAddresses([alive, dead]), ["192.0.2.9"]);
  t.strictSame(findDeadAddresses([dead]), [], "the leader may be behind NAT");
});

t.test("a zone covers its own name and those below it, by whole labels", async (t) => {
  for (const name of ["shop.test", "*.shop.test", "a.b.shop.test"])
    t.ok(isInZones(name, ["shop.test"]), name);
  for (const name of ["myshop.test", "shop.test.other.test", "*.test"])
    t.notOk(isInZones(name, ["shop.test"]), name);
});

t.test("HTTP is redirected while clients trust the certificate, or on request", async (t) => {
  const having = (source: string) =>
    routing([], putHost(host, { certificate: certificate(source) }));
  const [asked, refused] = [rule(host, { redirects: true }), rule(host, { redirects: false })];
  t.ok(redirectsToHttps(having(issuer), rule(host), 899));
  t.notOk(redirectsToHttps(having(issuer), rule(host), 900));
  t.notOk(redirectsToHttps(having(issuer), refused, 1));
  t.notOk(redirectsToHttps(having(issuer), rule(host, { mode: "off" }), 1));
  t.notOk(redirectsToHttps(having("local"), rule(host), 1));
  t.ok(redirectsToHttps(having("local"), asked, 1));
  t.notOk(redirectsToHttps(routing([]), asked, 1));
});

t.test("a host name from before the upgrade is only ever redirected on request", async (t) => {
  const upgraded = applyAll(
    [
      put({ ingress: [rule(host)] }),
      ...upgrade,
      put({ ingress: [rule(host), rule("new.test")] }),
      ...[host, "new.test"].map((name) => putHost(name, { certificate: certificate() })),
    ],
    clusterAtVersion(1, "n1"),
  );
  const { state } = decodeState(encodeState(upgraded));
  t.notOk(redirectsToHttps(state, rule(host), 1));
  t.ok(redirectsToHttps(state, rule(host, { redirects: true }), 1));
  t.ok(redirectsToHttps(state, rule("new.test"), 1));
});

t.test(
  "the CA is replaced only on request, and its key is not granted to other nodes",
  async (t) => {
    const make = (key: string, replacesAuthority?: true): Command => {
      const sealed = { key, box: "" };
      return {
        kind: "put_https",
        shared: { authority: { rootPem: key, key: sealed }, account: sealed },
        replacesAuthority,
      };
    };
    const state = routing(
      [],
      make("first"),
      make("next"),
      putHost(host, { certificate: certificate() }),
    );
    t.match(state.https, { authority: { rootPem: "first" }, account: { key: "first" } });
    t.strictSame([...keysNeededOn(state, nodeId("n2"))], [envelope.key]);
    const replace = make("next", true);
    t.match(apply(state, state.index + 1, replace).state.https, {
      authority: { rootPem: "next" },
      account: { key: "first" },
    });
  },
);

t.test(
  "a custom certificate keeps its secret in use, and warns a month before expiry",
  async (t) => {
    const value = { kind: "secret", name: "pem" } as const;
    const body = { kind: "sealed", ...envelope } as const;
    const rules = [rule(host, { mode: "local" }), rule(host, { certificate: "pem" }, "/b")];
    const stored = routing(rules, {
      kind: "put_value",
      value,
      version: 1,
      body,
      goesWithUsers: true,
      nowMs: 1,
    });
    t.match(describeOutcome(stored, { kind: "remove_value", value }), /in use by shop\/web/);
    const withoutRule = applyAll([put()], stored);
    t.equal(withoutRule.values?.size, 1, "the release may go back to the rule");
    const removal = { kind: "remove_namespace", namespace: "shop" } as const;
    t.equal(applyAll([removal], withoutRule).values, undefined, "it is removed with the project");
    const own = certificate(desiredCertificates(stored).get(host)?.source, 40 * dayMs);
    const state = applyAll([putHost(host, { certificate: own })], stored);
    t.strictSame(certificateWarnings(state, 9 * dayMs), []);
    matchWhole(t, certificateWarnings(state, 11 * dayMs), [
      { message: /expires on 1970-02-10.*skein secret set pem/ },
    ]);
    t.match(certificateViews(state, 41 * dayMs).get(host), { state: "expired", issuer: "own" });
  },
);
