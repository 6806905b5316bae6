import type { SectionName } from "./key-schema.ts";
import type { Tree } from "./tree.ts";

/**
 * Values that Docker treats as "not set". They occur as neutral variable defaults, such as `cpus:
 * ${CPUS:-0}`.
 */

const empty = [""];
const zero = ["0"];
const unlimited = ["0", "-1"];

const table: Partial<Record<SectionName, Readonly<Record<string, readonly string[]>>>> = {
  service: {
    cpus: zero,
    cpu_shares: zero,
    cpu_period: zero,
    cpu_quota: unlimited,
    cpuset: empty,
    mem_limit: unlimited,
    mem_reservation: zero,
    memswap_limit: zero,
    shm_size: zero,
    network_mode: empty,
    domainname: empty,
    dns: empty,
    runtime: empty,
    pid: empty,
    ipc: empty,
    uts: empty,
    userns_mode: empty,
    cgroup_parent: empty,
  },
  port: { published: empty },
  logging: { driver: empty },
  healthcheck: { interval: zero, timeout: zero, retries: zero, start_interval: zero },
  deploy: { mode: empty, endpoint_mode: empty },
  limits: { cpus: zero, memory: unlimited, pids: unlimited },
  reservations: { cpus: zero, memory: zero },
  placement: { max_replicas_per_node: zero },
};

export function unsetValues(section: SectionName, key: string): readonly string[] {
  return table[section]?.[key] ?? [];
}

export function meansUnset(section: SectionName, key: string, value: Tree): boolean {
  if (value.kind !== "scalar" || value.type === "null") return false;
  return unsetValues(section, key).includes(value.text.replace(/^0(?:\.0+)?[bkmgs]{0,2}$/i, "0"));
}
