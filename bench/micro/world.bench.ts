/**
 * A microbenchmark of the simulator without its oracle and invariant checks. It measures the cost
 * of one message under a closed loop of half reads and half writes, and the cost of one idle
 * simulated second.
 */
import { bucketPrefix, recordKey } from '../../lib/core/base/address.ts';
import { partitionOf } from '../../lib/core/ring/ring.ts';
import { World } from '../../lib/sim/world/world.ts';
import { measure } from './harness.ts';

const KEY_COUNT = 20;
const SESSION_COUNT = 20;
const MESSAGES_PER_STEP = 10_000;

const prefix = bucketPrefix('b');
const keys = Array.from({ length: KEY_COUNT }, (_, index) => recordKey(prefix, `k${index}`));
const value = new Uint8Array(100);

/**
 * Creates a simulated cluster under load, with five nodes on two threads. Its links have 1 ms of
 * latency and 5 ms of exponential jitter.
 */
function openBusyWorld(): World {
  const world = new World({ seed: 1, nodes: 5, threads: 2 });
  const jitterDistribution = 'exponential';
  const settings = { latencyMs: 1, jitterMs: 5, jitterDistribution } as const;
  world.applyNetwork({ type: 'set-default', settings });
  for (let session = 0; session < SESSION_COUNT; session++) work(world, session);
  return world;
}

/**
 * Runs one session's closed loop, which alternates between gets and puts and moves to another key
 * after each request.
 */
function work(world: World, index: number): void {
  const [client] = world.clients;
  const key = keys[index % KEY_COUNT]!;
  const partition = partitionOf(world.ring, key);
  const { replication } = world.config;
  const settings = { replication, timeoutMs: 2000, signal: null, required: [] };
  const goOn = () => work(world, index + 7);
  if (index % 2 === 0) {
    client!.startGet(partition, key, 'quorum', settings, goOn, goOn);
    return;
  }
  const write = { value, context: [], preferred: null, lastWriterWins: true };
  client!.startPut(partition, key, write, settings, goOn, goOn);
}

const busy = openBusyWorld();
const idle = new World({ seed: 1, nodes: 5, threads: 2 });

function carry(count: number): void {
  const end = busy.messageCount + count;
  busy.runUntil(Number.MAX_SAFE_INTEGER, () => busy.messageCount >= end);
}

await measure(
  'Delivering and handling one message between simulated nodes',
  { message: () => carry(MESSAGES_PER_STEP) },
  MESSAGES_PER_STEP,
);

await measure('Simulating one second of five idle nodes', {
  second: () => idle.runUntil(idle.nowMs + 1000),
});
