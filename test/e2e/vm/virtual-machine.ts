// A Debian 13 server under QEMU. Unlike the other test hosts, it has a kernel of its own.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { vmImageDirectory } from "../../../scripts/vm/image.ts";
import { messageOf } from "../../../src/lib/index.ts";
import { formatLogTail, until } from "../../until.ts";
import { shortDirectory, type TestScope } from "../directory.ts";
import { neighbour, type TestHosts } from "../test-hosts.ts";

const execute = promisify(execFile);

/** Long enough for emulation on a busy host. */
const timeoutMs = 480_000;
const pollMs = 3_000;

/** The image has these addresses. The test hosts' router is its gateway, and leads nowhere else. */
const [address, gateway] = ["10.0.2.15", "10.0.2.2"];
const plugIn = `ip tuntap add vm mode tap; ip address add ${gateway}/24 dev vm; ip link set vm up
  echo 1 >/proc/sys/net/ipv4/ip_forward`;

export class VirtualMachine {
  readonly #qemu: ChildProcess;
  readonly #consoleLog: string;
  readonly #controlPath: string;
  /** The arguments of `env` that run a program on the router. */
  readonly #onRouter: readonly string[];

  private constructor(directory: string, onRouter: readonly string[]) {
    this.#consoleLog = join(directory, "console.log");
    this.#controlPath = join(directory, "ssh.sock");
    this.#onRouter = onRouter;
    const command = ["qemu-system-x86_64", ...listQemuOptions(this.#consoleLog)];
    this.#qemu = spawn("env", [...onRouter, ...command], {
      stdio: ["ignore", "ignore", "inherit"],
    });
  }

  /** Boots the image beside the test hosts. What the guest writes is discarded when the test ends. */
  static async boot(t: TestScope, hosts: TestHosts): Promise<VirtualMachine> {
    const onRouter = hosts.wrapperFor(neighbour.number);
    await execute("env", [...onRouter, "sh", "-ec", plugIn]);
    const vm = new VirtualMachine(shortDirectory(t), onRouter);
    const exited = once(vm.#qemu, "exit");
    t.teardown(async () => {
      vm.#qemu.kill("SIGKILL");
      await exited;
    });
    await vm.#waitForBoot();
    return vm;
  }

  /**
   * Runs a script and returns its output. Throws if it fails. Root stays logged in, since a login
   * takes seconds under emulation; other users log out.
   */
  async must(script: string, user = "root"): Promise<string> {
    const sharing =
      user === "root"
        ? ["-S", this.#controlPath, "-oControlMaster=auto", "-oControlPersist=60"]
        : [];
    const args = [...listSshOptions(), ...sharing, `${user}@${address}`, `set -e; ${script}`];
    const running = execute("env", [...this.#onRouter, "ssh", "-n", ...args], {
      timeout: timeoutMs,
    });
    const { stdout } = await running.catch(({ code, stdout, stderr }) => {
      throw new Error(`${script}: status ${code}\n${stdout}${stderr}`);
    });
    return stdout.trim();
  }

  /** Repeats a command until it succeeds, and returns its output. A timeout shows the journal. */
  async eventually(command: string): Promise<string> {
    let failure = "";
    const attempt = async () => {
      if (this.#qemu.exitCode !== null) throw new Error(`QEMU has exited.\n${this.#readConsole()}`);
      if (this.#readConsole().includes("Kernel panic"))
        throw new Error(`The guest has crashed.\n${this.#readConsole()}`);
      try {
        return { output: await this.must(command) };
      } catch (error) {
        failure = messageOf(error);
        return undefined;
      }
    };
    const describe = async () => {
      const journal = await this.must("journalctl --lines=40").catch(() => this.#readConsole());
      return `${failure}\n${formatLogTail("the guest", journal)}`;
    };
    const { output } = await until(command, attempt, { timeoutMs, pollMs, describe });
    return output;
  }

  /** Copies files and directories into root's home. */
  async copy(...paths: readonly string[]): Promise<void> {
    const args = ["-r", ...listSshOptions(), ...paths, `root@${address}:`];
    await execute("env", [...this.#onRouter, "scp", ...args]);
  }

  async reboot(): Promise<void> {
    const bootId = await this.must("cat /proc/sys/kernel/random/boot_id");
    // Through a timer, because the shutdown would cut this connection.
    await this.must("systemd-run --on-active=2 --timer-property=AccuracySec=1 reboot");
    await this.#waitForBoot(bootId);
  }

  async #waitForBoot(previousId = ""): Promise<void> {
    await this.eventually(`[ "$(cat /proc/sys/kernel/random/boot_id)" != "${previousId}" ]
      systemctl is-active multi-user.target`);
  }

  #readConsole(): string {
    return existsSync(this.#consoleLog) ? readFileSync(this.#consoleLog, "utf8").slice(-4_000) : "";
  }
}

/** Some cloud hosts have `/dev/kvm` without the processor's support, and boot no ordinary kernel. */
function canUseKvm(): boolean {
  return existsSync("/dev/kvm") && /\b(?:vmx|svm)\b/.test(readFileSync("/proc/cpuinfo", "utf8"));
}

function listQemuOptions(consoleLog: string): readonly string[] {
  const options = {
    accel: canUseKvm() ? "kvm" : "tcg",
    // A plain model that both the emulator and any current host provide.
    cpu: "Westmere",
    // With two emulated processors, the kernel can crash when it patches its own code.
    smp: canUseKvm() ? "2" : "1",
    m: "3G",
    display: "none",
    kernel: join(vmImageDirectory, "kernel"),
    initrd: join(vmImageDirectory, "initrd"),
    append: "root=/dev/vda rw console=ttyS0 mitigations=off",
    drive: `file=${join(vmImageDirectory, "disk.img")},format=raw,if=virtio,snapshot=on`,
    device: "virtio-rng-pci",
    nic: "tap,model=virtio-net-pci,ifname=vm,script=no,downscript=no",
    serial: `file:${consoleLog}`,
  };
  return [
    "-nodefaults",
    ...Object.entries(options).flatMap(([name, value]) => [`-${name}`, value]),
  ];
}

function listSshOptions(): readonly string[] {
  const options = {
    IdentityFile: join(vmImageDirectory, "key"),
    IdentitiesOnly: "yes",
    BatchMode: "yes",
    StrictHostKeyChecking: "no",
    UserKnownHostsFile: "/dev/null",
    LogLevel: "ERROR",
    ConnectTimeout: 30,
    ServerAliveInterval: 15,
    // Cheaper to emulate than the post-quantum default.
    KexAlgorithms: "curve25519-sha256",
  };
  return ["-F/dev/null", ...Object.entries(options).map(([name, value]) => `-o${name}=${value}`)];
}
