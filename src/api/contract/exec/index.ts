/** The exec protocol, which connects a client to a process in a container. */

export { decodeExecFrame } from "./decode-frame.ts";
export {
  type ExecEndFrame,
  type ExecFrame,
  encodeExecFrame,
  execFrameTypes,
  splitExecChunks,
} from "./frames.ts";
export {
  defaultExecTiming,
  type ExecChannel,
  ExecLink,
  type ExecStream,
  type ExecTiming,
} from "./link.ts";
export { type ExecSessionRequest, type ExecTerminalSize, pathStatSchema } from "./request.ts";
