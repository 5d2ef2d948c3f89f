/**
 * Opens the timeline (story) of a simulator seed. The URL holds the seed and any overrides of its
 * plan, so a link is enough to share a run. The seed runs in the browser, in a web worker if one is
 * available. The URL can instead hold the story of a module's failure (`module-story.ts`).
 */
import { messageOf } from '../../../../core/errors.ts';
import { readStoryAddress, storyAddress } from '../../../../sim/internal.ts';
import type { Plan } from '../../../../simulator.ts';
import { drawPlan, faultKinds } from '../../../../simulator.ts';
import { byId, createButton, setText } from '../dom.ts';
import { encodedStoryOf, readFailure, showFailure } from './module-story.ts';
import { type Recording, recordSeed } from './recording.ts';
import { showStory } from './story-page.ts';

/** The default seed: a short run with several kinds of faults, hints and diverging replicas. */
const DEFAULT_ADDRESS = 'seed=578';
const ADDRESS_DELAY_MS = 300;

/** Runs in the web worker: records each plan that the page posts, and posts the recording back. */
export function serveRecordings(): void {
  addEventListener('message', ({ data }) => postMessage(recordSeed(data)));
}

/**
 * Shows the run that the URL names, and reruns whenever the URL changes.
 *
 * @param script The URL of a script that calls {@link serveRecordings} when it is loaded as a
 * worker.
 */
export function openStory(script: string): void {
  let shown: { stop(): void } | null = null;
  let runCount = 0;

  const open = async (): Promise<void> => {
    const run = ++runCount;
    shown?.stop();
    const story = encodedStoryOf(location);
    document.body.classList.toggle('of-module', story !== null);
    byId('failure').replaceChildren();
    document.body.classList.add('busy');
    try {
      if (story !== null) {
        const failure = await readFailure(story);
        if (run === runCount) showFailure(failure);
        return;
      }
      const hash = location.hash.slice(1) || DEFAULT_ADDRESS;
      const { plan, version } = readStoryAddress(hash);
      const at = new URLSearchParams(hash).get('at');
      (byId('seed') as HTMLInputElement).value = String(plan.seed);
      setText(byId('summary'), `Running seed ${plan.seed}…`);
      setText(byId('version'), versionNote(version));
      showFaultKinds(plan);
      const recording = await record(plan, script);
      if (run !== runCount) return;
      const updateUrl = createUrlUpdater(hashOf(plan, version ?? RINGLET_VERSION));
      shown = showStory(recording, at === null ? null : Number(at), updateUrl);
    } catch (error) {
      if (run === runCount) setText(byId('summary'), messageOf(error));
    } finally {
      if (run === runCount) document.body.classList.remove('busy');
    }
  };

  byId('choice').addEventListener('submit', (event) => {
    event.preventDefault();
    const { value } = byId('seed') as HTMLInputElement;
    const fields = location.hash.slice(1).split('&');
    const changes = fields.filter((field) => /^(off|set)=/.test(field));
    location.hash = [`seed=${value}`, ...changes].join('&');
  });
  addEventListener('hashchange', open);
  open();
}

function hashOf(plan: Plan, version: string): string {
  return storyAddress(plan, version).replace(/^.*#/, '');
}

/**
 * Returns a function that writes the displayed time to the URL, so that a link opens at that
 * moment. Updates are debounced, because browsers limit the rate of history changes.
 */
function createUrlUpdater(hash: string): (timeMs: number) => void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const before = location.hash;
  return (timeMs) => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      // The user may have opened another run during the delay.
      const isShown = location.hash === before || location.hash.startsWith(`#${hash}`);
      const at = Number(timeMs.toFixed(3));
      if (isShown) history.replaceState(null, '', `#${hash}&at=${at}`);
    }, ADDRESS_DELAY_MS);
  };
}

/**
 * Shows a toggle for each kind of fault in the seed's plan, so that the user can test whether the
 * fault matters.
 */
function showFaultKinds(plan: Plan): void {
  const drawn = drawPlan(plan.seed).faults;
  const kinds = faultKinds.filter((kind) => drawn.includes(kind) || plan.faults.includes(kind));
  const buttons = kinds.map((kind) => {
    const isOn = plan.faults.includes(kind);
    const change = () => {
      const faults = kinds.filter((other) => (other === kind) !== plan.faults.includes(other));
      location.hash = hashOf({ ...plan, faults }, RINGLET_VERSION);
    };
    return createButton(kind, change, { 'aria-pressed': String(isOn) });
  });
  byId('kinds').replaceChildren(...buttons);
}

function versionNote(version: string | null): string {
  if (version === null || version === RINGLET_VERSION) return '';
  return `This link was created by Ringlet ${version}, but this page is version ${RINGLET_VERSION}, so the run may differ.`;
}

/**
 * Records a run in a web worker. Some browsers allow no workers for `file:` pages, so the fallback
 * runs on the main thread and blocks the page.
 */
function record(plan: Plan, script: string): Promise<Recording> {
  const { promise, resolve } = Promise.withResolvers<Recording>();
  // The delay lets the browser paint the page before the run blocks it.
  const runHere = () => setTimeout(() => resolve(recordSeed(plan)), 50);
  try {
    const worker = new Worker(script);
    worker.onmessage = ({ data }) => {
      worker.terminate();
      resolve(data);
    };
    worker.onerror = runHere;
    worker.postMessage(plan);
  } catch {
    runHere();
  }
  return promise;
}
