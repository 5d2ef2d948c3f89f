/**
 * Runs a benchmark in virtual time. The engine, the client and the nodes are the same code as on threads.
 * Only the event loop, the disks and the sources of randomness are replaced, so one process can run only one
 * simulation at a time.
 */
import { addAbortListener, EventEmitter } from 'node:events';
import type { MessageChannel } from 'node:worker_threads';
import { loadInlineHost, setVirtualHost, type VirtualHost } from '../../../../workers/internal.ts';
import { replaceClocks } from '../../../../workers/system/host-time.ts';
import { Prng } from '../../../core/base/prng.ts';
import type { Timing } from '../../../core/base/time.ts';
import { createInstantBudget, SimulatedDisk } from '../../../sim/internal.ts';
import { setSimulation } from './current.ts';
import { simulationModel } from './model.ts';
import { randomFunctionsOf, replaceGlobals, timersOf, WALL_START_MS } from './virtual-globals.ts';
import { VirtualLoop, type VirtualTimer } from './virtual-loop.ts';

const REAL_IO_MS = 250;

const setRealTimeout = setTimeout;

export class Simulation {
  /** Called when the cluster is used by code that real I/O has resumed. */
  onRealIo: () => void = () => {};
  private readonly loop = new VirtualLoop();
  private readonly seed: number;
  /** Before {@link begin}, files are still being read and imported, and no cluster is open. */
  private hasBegun = false;

  constructor(seed: number) {
    this.seed = seed;
  }

  /** A clock without the rounding of timers. */
  get clock(): Timing {
    return this.loop;
  }

  get fingerprint(): string {
    return this.loop.fingerprint;
  }

  /** True if the real event loop has called the running code, whose timing the seed then does not determine. */
  get isOutside(): boolean {
    return this.hasBegun && !this.loop.isInside;
  }

  /** Resolves in the first task. From then on, only {@link hold} may wait for real I/O. */
  async begin(): Promise<void> {
    await this.hold(loadInlineHost());
    this.hasBegun = true;
  }

  /** Waits for real I/O, during which no virtual time passes. */
  hold<T>(io: Promise<T>): Promise<T> {
    return this.loop.hold(io);
  }

  /** Gives real I/O that may be pending the time to finish, and so to be detected. */
  awaitRealIo(): Promise<void> {
    return this.hold(new Promise((resolve) => setRealTimeout(resolve, REAL_IO_MS)));
  }

  /** @param work Receives a signal that follows `signal`, but aborts in a task. */
  async run<T>(signal: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { loop } = this;
    const follower = new AbortController();
    using _listener = addAbortListener(signal, () =>
      loop.schedule(0, () => follower.abort(signal.reason)),
    );
    const random = new Prng(this.seed).split('simulation');
    const { setTimeout, setImmediate } = timersOf(loop);
    const restoreGlobals = replaceGlobals(loop, random.split('globals'), () => !this.isOutside);
    const restoreClocks = replaceClocks({
      now: () => {
        if (this.isOutside) this.onRealIo();
        return loop.nowMs;
      },
      dateNow: () => Math.floor(WALL_START_MS + loop.nowMs),
      setTimeout,
      setImmediate,
      clearTimeout: (timer) => void (timer as VirtualTimer).close(),
      yieldIfDue: createInstantBudget(loop),
    });
    setVirtualHost(virtualHostOf(loop, random.split('host')));
    setSimulation(this);
    try {
      return await work(follower.signal);
    } finally {
      loop.stop();
      setSimulation(null);
      setVirtualHost(null);
      restoreClocks();
      restoreGlobals();
    }
  }
}

function virtualHostOf(loop: VirtualLoop, random: Prng): VirtualHost {
  const disks = new WeakMap<object, SimulatedDisk>();
  return {
    randomBytes: randomFunctionsOf(random).randomBytes,
    createChannel() {
      const [port1, port2] = [new VirtualPort(loop), new VirtualPort(loop)];
      [port1.other, port2.other] = [port2, port1];
      return { port1, port2 } as unknown as MessageChannel;
    },
    openStore({ image, nodeId, durability, hasPeers = true, createIncarnation, afterDelay }) {
      const disk = disks.get(image) ?? new SimulatedDisk({ nodeId, durability });
      disks.set(image, disk);
      return disk.open({
        createIncarnation,
        hasPeers,
        bootId: 'simulated',
        startSync: (done) =>
          loop.schedule(simulationModel.fsyncMs, () => afterDelay(() => done(null))),
      });
    },
  };
}

/** The part of a `MessagePort` that control calls use. A real port delivers its messages through real I/O. */
class VirtualPort extends EventEmitter {
  other!: VirtualPort;
  private readonly loop: VirtualLoop;
  private isClosed = false;

  constructor(loop: VirtualLoop) {
    super();
    this.loop = loop;
  }

  postMessage(message: unknown): void {
    const copy = structuredClone(message);
    if (!this.isClosed)
      this.loop.schedule(simulationModel.linkMs, () => this.other.emit('message', copy));
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.loop.schedule(simulationModel.linkMs, () => this.emit('close'));
    this.other.close();
  }
}
