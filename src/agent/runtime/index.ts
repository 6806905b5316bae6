/** The container runtime interface, its errors and labels, and an in-memory implementation. */
export type {
  ContainerSession,
  ExecRequest,
  SessionOutcome,
  SessionOutput,
  TerminalSize,
} from "./container-console.ts";
export type { ContainerFiles } from "./container-files.ts";
export { containerLabels, formatEngineName, makeContainerLabels } from "./container-labels.ts";
export type {
  Container,
  ContainerRequest,
  ContainerRuntime,
  LogLine,
  LogOptions,
  OomEvent,
  PullOptions,
  RemoveOptions,
  RuntimeInfo,
} from "./container-runtime.ts";
export type { RuntimeErrorCode } from "./errors.ts";
export type { MemoryCommand } from "./memory-console.ts";
export {
  MemoryHost,
  type MemoryHostOptions,
  type MemoryProcess,
} from "./memory-machine.ts";
export { MemoryRuntime, type MemoryRuntimeOptions } from "./memory-runtime.ts";
export {
  isAnonymousVolume,
  type ProbeOptions,
  type StorageState,
  type Volume,
  type VolumeDefinition,
  type VolumeStore,
  type VolumeUser,
} from "./volume-store.ts";
