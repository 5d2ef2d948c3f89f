/**
 * Opens the story of a seed. The address has the seed and what differs from its plan, so a link to the page is enough to show
 * somebody a run. The seed is run in the browser, by a worker if there are any.
 */
import { messageOf } from '../../../core/errors.ts';
import { readStoryAddress, storyAddress } from '../../../sim/internal.ts';
import type { Plan } from '../../../simulator.ts';
import { drawPlan, faultKinds } from '../../../simulator.ts';
import { byId, createButton, setText } from '../dom.ts';
import { type Recording, recordSeed } from './recording.ts';
import { showStory } from './story-page.ts';

/** A short run with a few faults of several kinds, hints and copies that differ. */
const DEFAULT_ADDRESS = 'seed=578';
const ADDRESS_DELAY_MS = 300;

/** Answers the page from a worker: records each seed that the page sends. */
export function answerPage(): void {
  addEventListener('message', ({ data }) => postMessage(recordSeed(data)));
}

/** @param script The address of the script, in which a worker calls {@link answerPage}. */
export function openStory(script: string): void {
  let shown: { stop(): void } | null = null;
  let runCount = 0;

  const open = async (): Promise<void> => {
    const run = ++runCount;
    shown?.stop();
    document.body.classList.add('busy');
    try {
      const hash = location.hash.slice(1) || DEFAULT_ADDRESS;
      const { plan, version } = readStoryAddress(hash);
      const at = new URLSearchParams(hash).get('at');
      (byId('seed') as HTMLInputElement).value = String(plan.seed);
      setText(byId('summary'), `Running seed ${plan.seed}…`);
      setText(byId('version'), versionNote(version));
      showFaultKinds(plan);
      const recording = await record(plan, script);
      if (run !== runCount) return;
      const keepTime = createTimeKeeper(hashOf(plan, version ?? RINGLET_VERSION));
      shown = showStory(recording, at === null ? null : Number(at), keepTime);
    } catch (error) {
      setText(byId('summary'), messageOf(error));
    }
    if (run === runCount) document.body.classList.remove('busy');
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

/** Puts the moment into the address too, so that a link opens there. Browsers refuse to change addresses all the time. */
function createTimeKeeper(hash: string): (timeMs: number) => void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const before = location.hash;
  return (timeMs) => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      // Meanwhile a person may have chosen another run.
      const isShown = location.hash === before || location.hash.startsWith(`#${hash}`);
      const at = Number(timeMs.toFixed(3));
      if (isShown) history.replaceState(null, '', `#${hash}&at=${at}`);
    }, ADDRESS_DELAY_MS);
  };
}

/** The faults that the seed has drawn. Each can be switched off, to see whether it matters. */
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

/** Pages that are opened from the disk have no workers in some browsers. Then the run stops the page for a while. */
function record(plan: Plan, script: string): Promise<Recording> {
  const { promise, resolve } = Promise.withResolvers<Recording>();
  // The page is drawn first.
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
