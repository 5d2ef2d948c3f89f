/** An application worker thread that generates load on a cluster through a port. */
import { type MessagePort, parentPort } from 'node:worker_threads';
import { connect } from '../../../lib/index.ts';
import { closedLoad, type LoadCounts, type LoadOptions, openLoad, yieldToNodes } from './load.ts';

/**
 * A closed-loop load with a number of requests in flight, or an open-loop load with a request rate.
 */
export type LoadCommand = LoadOptions &
  ({ readonly inFlight: number } | { readonly perSecond: number });

// Capturing stack traces for thousands of errors would take CPU time from the nodes.
Error.stackTraceLimit = 0;
yieldToNodes();

parentPort!.once('message', async (port: MessagePort) => {
  const client = await connect(port);
  const bucket = client.bucket('load', { lastWriterWins: true });
  parentPort!.on('message', async (command: LoadCommand) => {
    const counts: LoadCounts =
      'inFlight' in command
        ? await closedLoad(bucket, command.inFlight, command)
        : await openLoad(bucket, command.perSecond, command);
    parentPort!.postMessage(counts);
  });
  parentPort!.postMessage('ready');
});
