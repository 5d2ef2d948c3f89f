/**
 * The worker thread of `ringlet/testing`, which runs an in-memory cluster and its servers. It posts
 * their addresses once, and then handles calls from the test process. It has no shutdown of its
 * own, and may be killed with the process at any time.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { adviceOf, isRingletError, messageOf, problemOf } from '../../core/errors.ts';
import {
  type FaultOptions,
  openOwnCluster,
  openServed,
  type ServedCluster,
} from '../../emulators/own-cluster.ts';
import { EMPTY_REPORT, writeReport } from '../try/trial/server-reports.ts';
import { Trial } from '../try/trial/trial.ts';
import type { TestAddresses, TestCall, TestCallResult, TestThreadData } from './test-calls.ts';

/**
 * The size of the read cache. It is small because tests have few items, and each memory page costs
 * time on first use.
 */
const SHARED_BYTES = 4 * 1024 * 1024;

const { responses, hasResponded, runConfig } = workerData as TestThreadData;
const trial = runConfig === null ? null : new Trial(runConfig.trial);
/**
 * The number of the current fault report. Setting faults starts a new fault log, and so a new
 * report file.
 */
let faultLogCount = 0;
/**
 * The number of the latest report file with recorded requests. Each file has only the requests
 * since the previous one. The numbers are negative, so that they differ from those of fault
 * reports.
 */
let requestReportCount = 0;

/**
 * Writes the injected faults and recorded requests for `ringlet try`. It does nothing outside of
 * `ringlet try`.
 */
function report(server: ServedCluster): void {
  if (runConfig === null) return;
  try {
    writeReport(runConfig, faultLogCount, { ...EMPTY_REPORT, met: server.faultsMet() });
    const recorded = trial!.report();
    if (recorded.asked.length > 0 || recorded.observations.length > 0)
      writeReport(runConfig, --requestReportCount, { ...EMPTY_REPORT, ...recorded });
  } catch (error) {
    // A failure to write the report is only a warning. Throwing would skip the server's reset after
    // a test, and `ringlet try` would blame the test.
    process.emitWarning(`The report for \`ringlet try\` is incomplete: ${messageOf(error)}`, {
      code: 'RINGLET_REPORT_INCOMPLETE',
    });
  }
}

/**
 * Sets a test's own faults. If it has none, the faults of `ringlet try` are set again, which
 * restarts their random draws for each test.
 */
async function setFaults(server: ServedCluster, faults: FaultOptions = {}): Promise<void> {
  const isOwn = Object.keys(faults).length > 0;
  if (trial !== null) trial.isPaused = isOwn;
  const all = isOwn ? faults : (runConfig?.faults ?? {});
  await server.setFaults(all);
  // Turning faults off does not start a new fault log.
  if (Object.keys(all).length > 0) faultLogCount++;
}

function notifyResponded(): void {
  Atomics.store(hasResponded, 0, 1);
  Atomics.notify(hasResponded, 0);
}

async function run(server: ServedCluster, { name, faults, port }: TestCall): Promise<void> {
  if (name === 'report') {
    report(server);
    notifyResponded();
    return;
  }
  try {
    // The report for `ringlet try` is written on every call from the test process. Such a call
    // follows each test, and the test runner may kill the process after the last one.
    report(server);
    if (name === 'setFaults' || name === 'reset') await setFaults(server, faults);
    if (name === 'clear' || name === 'reset') await server.clear();
    port!.postMessage({ met: server.faultsMet() } satisfies TestCallResult);
  } catch (error) {
    const code = isRingletError(error) ? error.code : 'RINGLET_NODE_STOPPED';
    port!.postMessage({
      code,
      problem: problemOf(error),
      advice: adviceOf(error),
    } satisfies TestCallResult);
  }
}

async function start(): Promise<TestAddresses | string> {
  try {
    const cluster = await openOwnCluster({
      isInMemory: true,
      seed: 1,
      sharedBytesMax: SHARED_BYTES,
    });
    const given = runConfig === null ? {} : { seed: runConfig.seed, faults: runConfig.faults };
    const server = await openServed(cluster, { port: 0, ...given }, trial);
    parentPort!.on('message', (call: TestCall) => run(server, call));
    return { url: server.url, redisUrl: server.redisUrl, dataDir: cluster.dataDir };
  } catch (error) {
    return messageOf(error);
  }
}

responses.postMessage(await start());
notifyResponded();
