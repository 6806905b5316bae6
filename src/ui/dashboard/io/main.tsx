import { render, type VNode } from "preact";
import { ApiClient } from "../../../api/client/client.ts";
import { endpoints } from "../../../api/contract/io/route-index.ts";
import { Cell, codeOf, messageOf, whenCell } from "../../../lib/index.ts";
import { Live } from "../../model/index.ts";
import { addressOf, placeOf } from "../address.ts";
import { App } from "../app.tsx";
import { noteRow, returnToRow } from "../left-rows.ts";
import { noFigures, type Page, PageContext, type Screen, unchosen, update } from "../page.ts";
import { SignIn } from "../sign-in.tsx";
import { browserClock as clock } from "./browser-clock.ts";
import { fetchTransport } from "./fetch-transport.ts";
import type { HeadStart } from "./head-start.ts";
import { findDoor, signInWithToken, signOut } from "./session.ts";

/** The dashboard's entry point: signs in, connects to the cluster and renders the app. */

const isSeen = new Cell(!document.hidden);
document.addEventListener("visibilitychange", () => isSeen.set(!document.hidden));

const screen = new Cell<Screen>({
  ...unchosen,
  place: placeOf(location.hash),
  shell: undefined,
  wraps: true,
  hasTimes: true,
  hasShortcuts: localStorage.getItem("skein-keys") !== "off",
});
screen.subscribe(() =>
  localStorage.setItem("skein-keys", screen.get().hasShortcuts ? "on" : "off"),
);

history.replaceState(history.state ?? "first", "");
addEventListener("hashchange", () => {
  if (location.hash.startsWith("#ticket=")) location.reload();
  if (history.state === null) {
    history.replaceState("inner", "");
    scrollTo(0, 0);
  } else void returnToRow();
  update({ screen }, { ...unchosen, place: placeOf(location.hash) });
});
addEventListener("focusin", ({ target }) => target instanceof Element && noteRow(target));
addEventListener("click", ({ target }) => {
  for (const menu of document.querySelectorAll("details.menu[open]")) {
    if (!menu.firstElementChild?.contains(target as Node)) menu.removeAttribute("open");
  }
});
// Another tab signed in or out.
addEventListener("storage", ({ key }) => key === "skein-key" && location.reload());

async function start(key: string, ahead?: HeadStart): Promise<void> {
  const client = new ApiClient(fetchTransport(key, ahead?.asked), { endpoints });
  const live = new Live(
    ({ after, signal }) => client.stream("watch", { query: { after }, signal }),
    clock,
  );
  // Started first, because the snapshot is the slowest dependency of the first render.
  const unfollow = followWhileSeen(live);
  const failed = new AbortController();
  const [door, { role: granted, namespaces }] = await Promise.all([
    ahead?.door ?? findDoor(),
    client.call("whoami", { signal: AbortSignal.timeout(30_000) }),
    // Rendering an empty frame first would only delay the real one.
    whenCell(live.changes, () => live.link.kind !== "connecting", failed),
  ]).catch((error: unknown) => {
    failed.abort();
    unfollow();
    throw error;
  });
  const stop = live.changes.subscribe(() => {
    if (live.link.kind !== "disconnected" || live.link.code !== "unauthorized") return;
    stop();
    unfollow();
    askToSignIn(sessionEnded).catch(showFailure);
  });
  const role = door.takes === "ticket" && door.isReadOnly ? "viewer" : granted;
  const page: Page = {
    ...{ client, clock, live, isSeen, screen, role },
    figures: new Cell(noFigures),
    seconds: new Cell(0),
    seesAll: namespaces === null,
    go: (place) => {
      location.hash = addressOf(place);
    },
    runShell: async (...asked) => await (await import("./terminal.ts")).runShell(key, ...asked),
    signOut: () => void signOut().then(() => location.reload()),
  };
  const draw = () =>
    show(
      <PageContext.Provider value={page}>
        <App />
      </PageContext.Provider>,
    );
  // Render from the root, since Preact retains the last root tree and all the rows in it.
  page.figures.subscribe(draw);
  draw();
}

/** Replaces the placeholder text, which has made the browser load its fonts. */
function show(all: VNode): void {
  document.getElementById("before")?.remove();
  render(all, document.body);
}

/** Keeps one watch open while the tab is visible. Returns a function that stops it. */
function followWhileSeen(live: Live): () => void {
  let over = new AbortController();
  const follow = () => {
    over.abort();
    over = new AbortController();
    if (isSeen.get()) void live.follow(over.signal);
  };
  const unsubscribe = isSeen.subscribe(follow);
  follow();
  return () => {
    unsubscribe();
    over.abort();
  };
}

const sessionEnded =
  "The session has ended: its token is no longer valid, or the server was restarted.";

async function askToSignIn(reason: string): Promise<void> {
  document.title = "Sign in · Skein";
  update({ screen }, { overlay: undefined, shell: undefined });
  const door = await findDoor();
  // The session may have ended in an upgrade, so reload to get the new bundle.
  const goOn = reason === "" ? start : () => location.reload();
  const signIn =
    door.takes === "token"
      ? (token: string) => signInWithToken(token, door.nodeId).then(goOn)
      : undefined;
  show(<SignIn reason={reason} signIn={signIn} />);
}

function showFailure(error: unknown): void {
  show(
    <main class="sign-in">
      <h1>Cannot connect</h1>
      <p role="alert">{messageOf(error)}</p>
      <button type="button" class="button" onClick={() => location.reload()}>
        Try again
      </button>
    </main>,
  );
}

skeinPreload
  .then((ahead) => (ahead.key === undefined ? askToSignIn(ahead.refusal) : start(ahead.key, ahead)))
  .catch((error) =>
    codeOf(error) === "unauthorized" ? askToSignIn(sessionEnded) : Promise.reject(error),
  )
  .catch(showFailure);
