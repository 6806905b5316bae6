// Follows the guides to a public address and to replicated volumes, with keepalived and PostgreSQL.

import t from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { findTranscriptRunBy } from "../../printed/transcripts/find.ts";
import { checkTranscript } from "../../printed/transcripts/report.ts";
import { type Rule, runTranscript } from "../../printed/transcripts/run.ts";
import { notLong } from "../../tier.ts";
import { GuideHosts } from "../guide-hosts.ts";
import { skip as poolsUnavailable } from "./cluster.ts";

const noKeepalived = !isInstalled("/usr/sbin/keepalived") && "needs keepalived";
const options = { skip: notLong ?? (poolsUnavailable || noKeepalived), timeout: 900_000 };
t.setTimeout(options.timeout);

t.test("the guides to failover work as printed", options, async (t) => {
  const cluster = await GuideHosts.boot(t, 3);
  await Promise.all([cluster.startCluster(), cluster.loadPostgres()]);
  const follow = async (page: string, rules: readonly Rule<undefined>[]) => {
    const transcript = findTranscriptRunBy(import.meta.filename, `docs/how-to/${page}`);
    const results = await runTranscript(transcript.blocks, {
      type: cluster.type,
      context: undefined,
      replace: { "192.0.2.": "10.98.0." },
      repeatReadOnlyMs: 60_000,
      rules,
    });
    checkTranscript(t, transcript, results);
  };

  await follow("public-address.md", []);
  await cluster.must("skein node address rm");

  const query = (sql: string) => `skein exec shop/db psql -U postgres -Atc '${sql}'`;
  const untilProtected = () => cluster.untilPrinted("skein volume ls", /protected .* standby/);
  const untilRowIsKept = () => cluster.untilPrinted(query("table orders"), /^teapot\n$/);
  const addRow = async () => {
    await cluster.untilPrinted("skein exec shop/db pg_isready -h 127.0.0.1", /accepting/);
    await cluster.must(query("create table orders as select $$teapot$$"));
  };
  let mistakeTime = "";
  const makeMistake = async () => {
    mistakeTime = new Date().toISOString();
    await cluster.must(query("drop table orders"));
  };
  await follow("replicate-volumes.md", [
    {
      // The cordons make n1 the primary. The standby goes to n2, which is in another zone.
      command: /^skein up/,
      before: ["skein node label n2 zone=b; skein node cordon n2; skein node cordon n3"],
      after: ["skein node uncordon n2; skein node uncordon n3", untilProtected, addRow],
    },
    { command: /^skein volume move /, after: [untilRowIsKept] },
    {
      command: /^skein volume restore /,
      before: [makeMistake],
      rewrite: (_, line) => line.replace("14:05", mistakeTime),
      after: [untilRowIsKept, untilProtected],
    },
    { prose: /n3 has lost its power/, before: [() => cluster.hosts.kill(3), untilRowIsKept] },
  ]);
});
