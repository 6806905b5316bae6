/** Consoles: a process in a container at one end, a person or a script at the other. */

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
