/**
 * The browser entry point of the web UI for a real cluster, as opened by `ringlet start --page`.
 */

import type { ViewSource } from '../view.ts';
import { showCluster } from './page.ts';

/**
 * Returns the web UI's connection to the cluster, which goes through the HTTP server that served
 * this page.
 */
function openServerSource(): ViewSource {
  return {
    canHaveJobs: true,
    watch(listener) {
      const { port } = new SharedWorker('view-worker.js');
      port.onmessage = ({ data }) => listener(data);
      const end = () => port.postMessage(null);
      addEventListener('pagehide', end);
      // A page that is restored from the back/forward cache has lost its subscription, so it
      // reloads.
      addEventListener('pageshow', ({ persisted }) => persisted && location.reload());
      return end;
    },
    async call(name, argument, code) {
      const response = await fetch(`calls/${name}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ argument, code }),
      });
      const body = await response.json();
      if (!response.ok) throw new Error(body.error);
      return body.result;
    },
  };
}

showCluster(openServerSource());
