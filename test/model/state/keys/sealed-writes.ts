import {
  type ClusterState,
  type Command,
  type Envelope,
  getStoredHost,
} from "../../../../src/model/state/index.ts";
import {
  accountKey,
  authorityKey,
  automationKey,
  certificateKey,
  type SealedName,
  secretObjectKey,
  ticketKey,
} from "../../../../src/model/state/keys/sealed-name.ts";
import { findObject } from "../../../../src/model/state/objects/stored-object.ts";
import { findStoredValue, lastVersion } from "../../../../src/model/state/secrets/stored-values.ts";
import { objectFields } from "../objects/builders.ts";

/** Commands that together fill every sealed field of the state. */
export function sealedWrites(
  state: ClusterState,
  name: string,
  seal: (name: SealedName) => Envelope,
): readonly Command[] {
  const value = { kind: "secret", name } as const;
  const version = lastVersion(findStoredValue(state, value)) + 1;
  const object = { kind: "Secret", namespace: "default", name };
  const secret = seal(secretObjectKey(object));
  const hook = { kind: "nodeHook", name: "default" } as const;
  const resources = { cpuMillis: 1, memoryBytes: 1 };
  const shortage = { ...resources, tasks: 1, largest: resources, services: [] };
  return [
    {
      kind: "put_value",
      value,
      version,
      fingerprints: [{ version, ...seal(value) }],
      body: { kind: "sealed", ...seal(value) },
      nowMs: 1,
    },
    {
      kind: "put_object",
      object: objectFields(object),
      basedOn: findObject(state, object)?.version ?? 0,
      record: { type: "values", keys: [], content: secret.box, sealedKey: secret.key },
      nowMs: 1,
    },
    {
      kind: "put_https",
      shared: {
        account: seal(accountKey),
        nextAccount: seal(accountKey),
        authority: { rootPem: "", key: seal(authorityKey) },
        tickets: { sinceMs: 1, key: seal(ticketKey) },
      },
    },
    {
      kind: "put_hosts",
      changes: [
        {
          host: name,
          seen: getStoredHost(state, name).version,
          record: {
            certificate: {
              source: "local",
              chainPem: "",
              sinceMs: 1,
              untilMs: 2,
              key: seal(certificateKey(name)),
            },
            order: { source: "local", key: seal(certificateKey(name)) },
          },
        },
      ],
    },
    {
      kind: "put_automation",
      record: {
        ...hook,
        spec: {
          hook: { command: ["boot"] },
          maxNodes: 1,
          addAfterMs: 60_000,
          removeAfterMs: 60_000,
          joinTimeoutMs: 60_000,
        },
        credentials: seal(automationKey(hook)),
        status: {
          request: {
            id: "r",
            sealedToken: seal(automationKey(hook)),
            shortage,
            expiresAtMs: 1,
            isDelivered: true,
          },
        },
      },
    },
  ];
}
