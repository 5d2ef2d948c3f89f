/**
 * The script of all pages that simulate clusters: the story of a seed, and a cluster to touch. A worker of the first one loads it
 * too.
 */
import { setText } from '../dom.ts';
import { showCluster } from '../page.ts';
import { answerPage, openStory } from '../story/open-story.ts';
import { openSimulatedSource } from './simulated-source.ts';

declare global {
  /** The version of the package, which the build puts here. */
  const RINGLET_VERSION: string;

  /** Members of `Error` that the simulator uses in engines that have them. */
  interface ErrorConstructor {
    captureStackTrace?(target: object, above?: unknown): void;
    stackTraceLimit: number;
  }
}

if (typeof document === 'undefined') {
  answerPage();
} else if (document.getElementById('timeline') !== null) {
  openStory((document.currentScript as HTMLScriptElement).src);
} else {
  setText(document.querySelector('h1')!, 'Ringlet: simulated cluster');
  showCluster(openSimulatedSource());
}
