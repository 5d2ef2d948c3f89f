/**
 * The background process of `ringlet start --background`. It runs the cluster and its servers until
 * `ringlet stop` or a signal ends it, or its data directory is deleted.
 * Its stdout and stderr are the log file.
 */

import fs from 'node:fs';
import { acceptStopRequests, isHostProcess, isServed } from '../../../workers/internal.ts';
import { asSentence, quote } from '../../core/errors.ts';
import { FaultTimeline } from '../../faults/fault-timeline.ts';
import type { Cluster } from '../../index.ts';
import {
  continueWithoutStdout,
  ExitStatus,
  errorLine,
  exitStatusOf,
  InputError,
} from '../../terminal/exit.ts';
import { remarkOnLastRun } from '../../terminal/last-run.ts';
import { clusterLine, clusterOptionsOf } from '../../terminal/options.ts';
import type { Output } from '../../terminal/output.ts';
import { type Terminal, withCluster } from '../../terminal/with-cluster.ts';
import { recordRequests } from '../history/explain-key.ts';
import { openPage } from '../servers/open-page.ts';
import { openServers, serverOptionsOf } from '../servers/open-servers.ts';
import { describeEvent } from '../web-ui/event-text.ts';
import { watchDirectories } from './directory-watch.ts';
import { alreadyRunningError, type BackgroundTask, type StartupMessage } from './messages.ts';

/** How long the servers may take to close after a signal, before the cluster closes anyway. */
const SHUTDOWN_GRACE_MS = 5000;

export async function runBackgroundProcess(
  { given, descriptors }: BackgroundTask,
  terminal: Terminal,
): Promise<ExitStatus> {
  // A full disk must not stop the cluster merely because its log cannot be written.
  continueWithoutStdout();
  const { signal } = terminal;
  const stopRequested = awaitStopRequest(signal);
  const log = (line: string): void => terminal.output.say(`${new Date().toISOString()} ${line}`);
  const printer =
    (type: 'say' | 'remark') =>
    (line = ''): void => {
      log(line);
      void send({ type, line });
    };
  const output: Output = {
    isJson: false,
    say: printer('say'),
    remark: printer('remark'),
    result() {},
  };
  try {
    const options = { ...clusterOptionsOf(given), ...(await serverOptionsOf(given)), shared: true };
    await withCluster(
      options,
      { output, signal, interruptGraceMs: SHUTDOWN_GRACE_MS, memoryBudget: given.memoryBudget },
      async (cluster) => {
        await checkControllable(cluster);
        remarkOnLastRun(cluster, options, output);
        const directories = (await cluster.disks()).folders.map(({ path }) => path);
        using _watch = watchDirectories(directories, () => {
          log('The process is exiting, because its data directory was deleted or moved.');
          // A normal shutdown would write to the path, which may already belong to a new cluster.
          process.exit(ExitStatus.Failed);
        });
        await using server = await openServers(given, cluster, output);
        // The URL has a secret, so it is not logged.
        const unlogged = { remark: (line = '') => void send({ type: 'remark', line }) };
        await using page = await openPage(given, cluster, unlogged, server);
        if (page !== null) log('The web UI is running, and `ringlet ctl page` prints its URL.');
        output.say(`${clusterLine(cluster.config)}; data directory ${cluster.dataDir}`);
        log(`Process ${process.pid} is ready.`);
        logEvents(cluster, terminal.output);
        await using _recording = given.history === false ? null : await recordRequests(cluster);
        const addresses = {
          url: server?.url ?? null,
          redisUrl: server?.redisUrl ?? null,
          pageUrl: page?.url ?? null,
        };
        // The descriptors stay open during startup, because an option may name one, as in `/dev/fd/63`.
        for (const descriptor of descriptors) fs.closeSync(descriptor);
        await send({ type: 'ready', addresses });
        await stopRequested;
      },
    );
  } catch (error) {
    await send({ type: 'failed', line: errorLine(error), status: exitStatusOf(error) });
    throw error;
  }
  log('The cluster has stopped.');
  return ExitStatus.Ok;
}

/** Logs each event with its time. A fault ends with its lines of a timeline, as in `[1.25s kill b]`. */
function logEvents({ events }: Cluster, output: Output): void {
  const timeline = new FaultTimeline();
  events.follow((event) => {
    const text =
      event.type === 'up' || event.type === 'down'
        ? `Node ${event.node} is ${event.type} (${event.reason}).`
        : asSentence(describeEvent(event, []));
    const lines = timeline.linesOf(event).map((line) => ` [${line}]`);
    if (event.type !== 'store' || event.detail !== '')
      output.say(`${new Date(event.atMs).toISOString()} ${text}${lines.join('')}`);
  });
}

/** Resolves on `ringlet stop`, on a signal, or if the launching command exits during startup. */
function awaitStopRequest(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const stop = (): void => resolve();
    acceptStopRequests(stop);
    signal.addEventListener('abort', stop);
    if (!process.connected) stop();
    process.once('disconnect', stop);
    process.once('message', () => process.off('disconnect', stop));
  });
}

/** @throws {InputError} if `ringlet stop` could not reach this process */
async function checkControllable({ dataDir }: Cluster): Promise<void> {
  // Another process may have opened the directory since the launching command checked it.
  if (!isHostProcess(dataDir)) throw alreadyRunningError(dataDir);
  if (await isServed(dataDir)) return;
  throw new InputError(
    `Cannot create the control socket in ${quote(dataDir)}. Choose a directory on a local file system that supports Unix domain sockets.`,
  );
}

/** Sends a message to the launching command, unless that has exited. */
async function send(message: StartupMessage): Promise<void> {
  if (process.connected) await new Promise((resolve) => process.send!(message, resolve));
}
