// Maps a template's pass-through engine options to Docker's `Config` and `HostConfig` fields.

import type { ContainerCreateOptions } from "dockerode";
import { omitUndefined } from "../../../../../lib/omit-undefined.ts";
import type { EngineOptions } from "../../../../../model/spec/index.ts";

type HostConfig = NonNullable<ContainerCreateOptions["HostConfig"]>;

export function buildContainerConfig(
  engine: EngineOptions | undefined,
): Partial<ContainerCreateOptions> {
  return omitUndefined({
    Domainname: engine?.domainName,
    Tty: engine?.tty,
    OpenStdin: engine?.openStdin,
  });
}

/** Omits unset options, so that the engine's defaults apply. */
export function buildHostConfig(engine: EngineOptions | undefined): Partial<HostConfig> {
  if (engine === undefined) return {};
  return omitUndefined({
    ...networkFields(engine),
    ...cpuFields(engine),
    ...memoryFields(engine),
    ...blockIoFields(engine),
    GroupAdd: engine.groups,
    Ulimits: mapEntries(engine.ulimits, (Name, { soft, hard }) => ({
      Name,
      Soft: soft,
      Hard: hard,
    })),
    Sysctls: engine.sysctls,
    Devices: engine.devices?.map(({ source, target, permissions }) => ({
      PathOnHost: source,
      PathInContainer: target,
      CgroupPermissions: permissions,
    })),
    DeviceCgroupRules: engine.deviceRules,
    Privileged: engine.privileged,
    SecurityOpt: engine.securityOptions,
    IpcMode: engine.ipc,
    PidMode: engine.pid,
    UTSMode: engine.uts,
    UsernsMode: engine.userNamespace,
    CgroupnsMode: engine.cgroupNamespace,
    CgroupParent: engine.cgroupParent,
    Runtime: engine.ociRuntime,
    PidsLimit: engine.pidsLimit,
    LogConfig: engine.logging && {
      // An empty driver applies the options to the engine's default driver.
      Type: engine.logging.driver ?? "",
      Config: engine.logging.options,
    },
    StorageOpt: engine.storageOptions,
  });
}

function networkFields(engine: EngineOptions) {
  return {
    Dns: engine.dnsServers,
    DnsOptions: engine.dnsOptions,
    DnsSearch: engine.dnsSearch,
    ExtraHosts: engine.extraHosts?.map(({ host, address }) => `${host}:${address}`),
  };
}

function cpuFields(engine: EngineOptions) {
  return {
    CpuShares: engine.cpuShares,
    CpuPeriod: engine.cpuPeriodMicros,
    CpuQuota: engine.cpuQuotaMicros,
    CpuRealtimePeriod: engine.cpuRealtimePeriodMicros,
    CpuRealtimeRuntime: engine.cpuRealtimeRuntimeMicros,
    CpusetCpus: engine.cpuSet,
  };
}

function memoryFields(engine: EngineOptions) {
  return {
    ShmSize: engine.shmBytes,
    MemorySwap: engine.memorySwapBytes,
    MemorySwappiness: engine.memorySwappiness,
    OomKillDisable: engine.oomKillDisable,
    OomScoreAdj: engine.oomScoreAdjustment,
  };
}

function blockIoFields(engine: EngineOptions) {
  const rates = (list: EngineOptions["blockReads"]) =>
    list?.map(({ path, rate }) => ({ Path: path, Rate: rate }));
  return {
    BlkioWeight: engine.blockWeight,
    BlkioWeightDevice: engine.blockWeights?.map(({ path, weight }) => ({
      Path: path,
      Weight: weight,
    })),
    BlkioDeviceReadBps: rates(engine.blockReadBytes),
    BlkioDeviceWriteBps: rates(engine.blockWriteBytes),
    BlkioDeviceReadIOps: rates(engine.blockReads),
    BlkioDeviceWriteIOps: rates(engine.blockWrites),
  };
}

function mapEntries<Value, Item>(
  record: Readonly<Record<string, Value>> | undefined,
  toItem: (name: string, value: Value) => Item,
): Item[] | undefined {
  return record && Object.entries(record).map(([name, value]) => toItem(name, value));
}
