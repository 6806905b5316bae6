/** The exec protocol, which connects a client to a process in a container. */

export { decodeConsoleFrame } from "./frame.ts";
export {
  ConsoleLink,
  type ConsolePort,
  type ConsoleStream,
  type ConsoleTiming,
  consoleTiming,
} from "./link.ts";
export {
  type ConsoleEnd,
  type ConsoleFrame,
  consoleChunks,
  encodeConsoleFrame,
  octetOf,
} from "./octets.ts";
export { type ConsoleRequest, type ConsoleSize, pathFactsSchema } from "./request.ts";
