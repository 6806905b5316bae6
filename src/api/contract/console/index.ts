/** The exec protocol, which connects a client to a process in a container. */

export { decodeExecFrame } from "./frame.ts";
export {
  defaultExecTiming,
  type ExecChannel,
  ExecLink,
  type ExecStream,
  type ExecTiming,
} from "./link.ts";
export {
  type ExecEndFrame,
  type ExecFrame,
  encodeExecFrame,
  execFrameTypes,
  splitExecChunks,
} from "./octets.ts";
export { type ExecSessionRequest, type ExecTerminalSize, pathStatSchema } from "./request.ts";
