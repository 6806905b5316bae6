import type { SourceEdit } from "../planted-source.ts";

/** A deliberate bug in gossip, which proves that the simulation can detect it. */
export type PlantedGossipBug = SourceEdit & {
  readonly name: string;
  readonly section: string;
  /** Number of seeds within which it must be found. */
  readonly seeds: number;
};

const runner = "gossip/gossip-runner.ts";
const members = "gossip/member-table.ts";
const records = "gossip/record-table.ts";
const detector = "gossip/failure-detector.ts";

export const plantedGossipBugs: readonly PlantedGossipBug[] = [
  {
    name: "does not persist its incarnation at startup",
    section: "SWIM §4.2",
    seeds: 10,
    file: runner,
    find: "  incarnation.save(first);\n",
    replace: "",
  },
  {
    name: "does not persist its incarnation when refuting",
    section: "SWIM §4.2",
    seeds: 10,
    file: members,
    find: "    this.#saveIncarnation(this.#incarnation);\n",
    replace: "",
  },
  {
    name: "never refutes",
    section: "SWIM §4.2",
    seeds: 10,
    file: members,
    find: "if (claim.incarnation < this.#incarnation) return undefined;",
    replace: "return undefined;",
  },
  {
    name: "refutes with the same incarnation",
    section: "SWIM §4.2",
    seeds: 10,
    file: members,
    find: "this.#incarnation = claim.incarnation + 1;",
    replace: "this.#incarnation = claim.incarnation;",
  },
  {
    name: "lets the better status win at equal incarnations",
    section: "SWIM §4.2",
    seeds: 300,
    file: members,
    find: "return precedence[claim.status] > precedence[known.status];",
    replace: "return precedence[claim.status] < precedence[known.status];",
  },
  {
    name: "lets any incarnation win",
    section: "SWIM §4.2",
    seeds: 10,
    file: members,
    find: "return claim.incarnation > known.incarnation;\n  return precedence",
    replace: "return true;\n  return precedence",
  },
  {
    name: "never expires a suspicion",
    section: "SWIM §4.2",
    seeds: 30,
    file: members,
    find: "if (nowMs - entry.sinceMs < timeoutMs) continue;",
    replace: "if (nowMs >= entry.sinceMs) continue;",
  },
  {
    name: "forgets the tombstone of a removed member",
    section: "removal",
    seeds: 10,
    file: members,
    find: "    this.#admitted = admitted;\n",
    replace: "",
  },
  {
    name: "keeps the record of a removed member",
    section: "removal",
    seeds: 10,
    file: records,
    find: "    this.#records = kept;\n",
    replace: "",
  },
  {
    name: "compares digests by the owner alone",
    section: "anti-entropy",
    seeds: 10,
    file: records,
    find: "isNewerRecord(record, known.get(record.owner))",
    replace: "!known.has(record.owner)",
  },
  {
    name: "compares records by version, without the epoch",
    section: "records",
    seeds: 10,
    file: records,
    find: "return a.epoch === b.epoch ? a.version > b.version : a.epoch > b.epoch;",
    replace: "return a.version > b.version;",
  },
  {
    name: "skips periodic anti-entropy",
    section: "anti-entropy",
    seeds: 10,
    file: "gossip/anti-entropy.ts",
    find: "if (peer !== undefined && !signal.aborted) this.syncWith(peer);",
    replace: "",
  },
  {
    name: "ignores claims about others in a sync",
    section: "anti-entropy",
    seeds: 10,
    file: runner,
    find: 'claims.filter(({ status, nodeId }) => status !== "suspect" || nodeId',
    replace: "claims.filter(({ nodeId }) => nodeId",
  },
  {
    name: "publishes below the record ids that peers hold",
    section: "records",
    seeds: 300,
    file: runner,
    find: "    this.#supersedeOwnRecords([...digest, ...records]);\n",
    replace: "",
  },
  {
    name: "sends only the first of several changes",
    section: "records",
    seeds: 300,
    file: runner,
    find: "    this.#recordBroadcasts.request();\n",
    replace: "    if (this.#recordTable.records.size <= 1) this.#recordBroadcasts.request();\n",
  },
  {
    name: "suspects a member despite a successful indirect probe",
    section: "SWIM §4.1",
    seeds: 150,
    file: detector,
    find: 'if (results.includes("acked")) return "acked";',
    replace: "",
  },
  {
    name: "lets failed override left",
    section: "SWIM §4.2",
    seeds: 300,
    file: members,
    find: "  failed: 2,\n  left: 3,",
    replace: "  failed: 3,\n  left: 2,",
  },
  {
    name: "accepts a record with an invalid signature",
    section: "records",
    seeds: 10,
    file: runner,
    find: "record.signature)) return false;",
    replace: "record.signature) && false) return false;",
  },
  {
    name: "does not fetch a record after a lost delta",
    section: "deltas",
    seeds: 20,
    file: "gossip/record-receiver.ts",
    find: "if (!this.#lacks(id)) return;",
    replace: "return;",
  },
  {
    name: "fetches only the first missing record of each owner",
    section: "deltas",
    seeds: 20,
    file: "gossip/record-receiver.ts",
    find: "    this.#gaps.delete(owner);\n",
    replace: "",
  },
];
