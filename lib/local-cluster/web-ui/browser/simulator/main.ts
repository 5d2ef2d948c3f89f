/**
 * The browser entry point of the pages that need no real cluster: the story of a module's failure (`story.html`), and
 * the interactive simulated cluster.
 */
import { setText } from '../dom.ts';
import { showCluster } from '../page.ts';
import { openStory } from '../story/module-story.ts';
import { openSimulatedSource } from './simulated-source.ts';

declare global {
  /** Nonstandard members of `Error` that the simulator uses if the JavaScript engine has them. */
  interface ErrorConstructor {
    captureStackTrace?(target: object, above?: unknown): void;
    stackTraceLimit: number;
  }
}

if (document.getElementById('failure') !== null) {
  openStory();
} else {
  setText(document.querySelector('h1')!, 'Ringlet: simulated cluster');
  showCluster(openSimulatedSource());
}
