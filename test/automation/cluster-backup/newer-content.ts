// Parts of backups, on either side of what release 0.3 can read.

import { nodeId, serviceKey } from "../../../src/lib/index.ts";
import { defaultReplication } from "../../../src/model/spec/storage/protection-defaults.ts";
import { defaultLimits } from "../../../src/model/state/limits/limits.ts";
import { parseValid } from "../../compose/parse.ts";

export function servicesWithVolume(settings: string) {
  const services = "services: {db: {image: 'db:1', volumes: ['data:/data']}}";
  return parseValid(`name: shop\n${services}\nvolumes: {data: {${settings}}}`).services;
}

export const contentOf03 = {
  "`x-copies`": { services: servicesWithVolume("x-copies: {count: 2}") },
};

export const contentOf04 = {
  "`x-copies.size`": { services: servicesWithVolume("x-copies: {count: 2, size: 1G}") },
  "a thinned `keep`": {
    services: servicesWithVolume("x-backup: {to: /b, secret: s, keep: '2d,daily=14'}"),
  },
  limits: { limits: { ...defaultLimits, namespaceBytes: 2 ** 24 } },
};

const location = {
  slot: 1,
  nodeId: nodeId("gone"),
  nodeName: "old",
  users: [serviceKey("shop", "db")],
  hasData: true,
};

export const storageRecord = {
  name: "shop_data",
  kind: "volume" as const,
  namespace: "shop",
  locations: [location],
};

const success = { atMs: 1, id: "a", bytes: 1, isLive: true as const };
const backup = { lineage: "l", cluster: "c0", repository: "/b", sinceMs: 1, success };
const policy = { ...defaultReplication, sizeBytes: 2 ** 30 };

/** The storage of two backups of 0.4. Release 0.3 would drop `isLive`, and reject `sizeBytes`. */
export const storageOf04 = {
  isLive: { records: [{ ...storageRecord, locations: [{ ...location, backup }] }] },
  sizeBytes: {
    records: [storageRecord],
    groups: [
      {
        id: "g1",
        namespace: "shop",
        volumes: ["shop_data"],
        policy,
        epoch: 1,
        origins: [],
        isActive: true,
        primary: location.nodeId,
        standbys: [],
        inSync: [],
        retired: [],
      },
    ],
  },
};
