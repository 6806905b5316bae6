import type { IngressRule } from "../../../src/model/spec/index.ts";
import type { ClusterState, Command, HostRecord } from "../../../src/model/state/index.ts";
import { put, stateAfter } from "../../model/state/states.ts";

export const issuer = "https://issuer.test/dir";
export const envelope = { key: "k", box: "b" };

export function rule(host: string, https?: IngressRule["https"], path = "/"): IngressRule {
  return { host, path, port: 80, ...(https && { https }) };
}

export function routing(ingress: IngressRule[], ...commands: readonly Command[]): ClusterState {
  return stateAfter(put({ ingress }), { kind: "put_https", shared: { issuer } }, ...commands);
}

export function putHost(host: string, record: HostRecord): Command {
  return { kind: "put_hosts", changes: [{ host, seen: 0, record }] };
}

export function certificate(source = issuer, untilMs = 900) {
  return { source, chainPem: "chain", key: envelope, sinceMs: 0, untilMs };
}
