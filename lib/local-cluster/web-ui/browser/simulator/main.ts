/**
 * The browser entry point of the pages that run the simulator: the timeline of a seed or of a module's
 * failure (`story.html`), and the interactive simulated cluster. The timeline page also loads this script in
 * a web worker to run the seed.
 */
import { setText } from '../dom.ts';
import { showCluster } from '../page.ts';
import { openStory, serveRecordings } from '../story/open-story.ts';
import { openSimulatedSource } from './simulated-source.ts';

declare global {
  /** The package version, which the bundler substitutes at build time. */
  const RINGLET_VERSION: string;

  /** Nonstandard members of `Error` that the simulator uses if the JavaScript engine has them. */
  interface ErrorConstructor {
    captureStackTrace?(target: object, above?: unknown): void;
    stackTraceLimit: number;
  }
}

if (typeof document === 'undefined') {
  serveRecordings();
} else if (document.getElementById('timeline') !== null) {
  openStory((document.currentScript as HTMLScriptElement).src);
} else {
  setText(document.querySelector('h1')!, 'Ringlet: simulated cluster');
  showCluster(openSimulatedSource());
}
