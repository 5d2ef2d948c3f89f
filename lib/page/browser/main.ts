/** The page of a cluster behind a server, as `ringlet start --page` opens it. */

import type { ViewSource } from '../view.ts';
import { showCluster } from './page.ts';

/** A cluster behind the server that the page came from. */
function openServerSource(): ViewSource {
  return {
    canHaveJobs: true,
    watch(listener) {
      const { port } = new SharedWorker('view-worker.js');
      port.onmessage = ({ data }) => listener(data);
      const end = () => port.postMessage(null);
      addEventListener('pagehide', end);
      // The browser may keep the page, and show it again when a person goes back.
      addEventListener('pageshow', ({ persisted }) => persisted && location.reload());
      return end;
    },
    async call(name, argument, code) {
      const response = await fetch(`calls/${name}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ argument, code }),
      });
      const answer = await response.json();
      if (!response.ok) throw new Error(answer.error);
      return answer.result;
    },
  };
}

showCluster(openServerSource());
