import t from "tap";
import { createSshFinder, toSshPorts } from "../../../src/node/ports/ssh-ports.ts";

t.test(
  "the processes are listed again if a socket has changed, and every tenth time",
  async (t) => {
    const server = { port: 2222, inode: 100 };
    let processListings = 0;
    const find = createSshFinder(async (tool, args) => {
      if (tool !== "ss") return "";
      const socket = `LISTEN 0 128 0.0.0.0:${server.port} 0.0.0.0:*`;
      if (!args.includes("--processes")) return `${socket} ino:${server.inode} sk:1 <->\n`;
      processListings += 1;
      return `${socket} users:(("sshd",pid=7,fd=3))\n`;
    });
    for (let round = 0; round < 11; round += 1) t.strictSame(toSshPorts(await find()), [2222]);
    t.equal(processListings, 2);
    Object.assign(server, { port: 2200, inode: 101 });
    t.strictSame(toSshPorts(await find()), [2200]);
  },
);
