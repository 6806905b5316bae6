import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Cell, messageOf } from "../../lib/index.ts";
import { type Shell, updateUi, useDashboard } from "./context.ts";

/** The shell panel at the bottom of the dashboard. It stays open across navigation. */
export function ShellPanel({ shell }: { readonly shell: Shell }) {
  const dashboard = useDashboard();
  const { task, container } = shell;
  const terminalRef = useRef<HTMLDivElement>(null);
  const closeButton = useRef<HTMLButtonElement>(null);
  const [isLarge, setLarge] = useState(false);
  const [screenReaderMode] = useState(() => new Cell(false));
  const [end, setEnd] = useState("");
  const [hasOutput, setHasOutput] = useState(false);
  // A shell that failed to open shows only the error.
  const isRefused = end !== "" && !hasOutput;
  useLayoutEffect(() => {
    const controller = new AbortController();
    const onLeave = () => closeButton.current?.focus();
    const onOutput = () => setHasOutput(true);
    const element = terminalRef.current as HTMLElement;
    void dashboard
      .runShell(shell, { element, onLeave, onOutput, screenReaderMode }, controller.signal)
      .catch(messageOf)
      .then(setEnd)
      .then(onLeave);
    return () => controller.abort();
  }, []);
  return (
    <section
      class={isRefused ? "shell refused" : isLarge ? "shell large" : "shell"}
      aria-labelledby="shell-title"
    >
      <div class="head">
        <h2 id="shell-title">
          Shell in {task.namespace}/{task.name}
          {container && `, ${container}`} <span class="quiet">on {task.node}</span>
        </h2>
        <p role="status" class={end ? "warning" : "quiet medium"}>
          {end || "Ctrl-] releases the keyboard"}
        </p>
        <label class="toggle">
          <input
            type="checkbox"
            onChange={(event) => screenReaderMode.set(event.currentTarget.checked)}
          />
          Screen reader
        </label>
        <button type="button" class="button size" onClick={() => setLarge(!isLarge)}>
          {isLarge ? "Smaller" : "Larger"}
        </button>
        <button
          type="button"
          class="button"
          ref={closeButton}
          onClick={() => updateUi(dashboard, { shell: undefined })}
        >
          Close
        </button>
      </div>
      <div class="shell-screen" ref={terminalRef} />
    </section>
  );
}
