/** The container runtime interface, its errors and labels, and an in-memory implementation. */

export type { ContainerFiles } from "./container-files.ts";
export { containerLabels, formatEngineName, makeContainerLabels } from "./container-labels.ts";
export type {
  Container,
  ContainerLogLine,
  ContainerLogOptions,
  ContainerRequest,
  ContainerRunOptions,
  ContainerRuntime,
  OomEvent,
  PinImageOptions,
  PullOptions,
  RemoveOptions,
  RuntimeInfo,
} from "./container-runtime.ts";
export type { ContainerSession, ExecRequest } from "./container-session.ts";
export type { RuntimeErrorCode } from "./errors.ts";
export {
  MemoryHost,
  type MemoryHostOptions,
  type MemoryProcess,
} from "./memory-host.ts";
export { MemoryRuntime } from "./memory-runtime.ts";
export type { MemoryCommand } from "./memory-session.ts";
export {
  isAnonymousVolume,
  type ProbeOptions,
  type StorageState,
  type Volume,
  type VolumeDefinition,
  type VolumeStore,
  type VolumeUser,
} from "./volume-store.ts";
