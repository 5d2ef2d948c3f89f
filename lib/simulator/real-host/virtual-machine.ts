/**
 * The machine on which the real host runs in virtual time. It replaces only the event loop, the disks, the
 * links between threads and processes, and the sources of randomness. These are global, so a thread can run
 * only one machine at a time.
 */
import type { MessageChannel, MessagePort } from 'node:worker_threads';
import {
  perProcess,
  setVirtualHost,
  type VirtualDirectory,
  type VirtualHost,
  type VirtualStoreOptions,
} from '../../../workers/internal.ts';
import { replaceClocks } from '../../../workers/system/host-time.ts';
import { Prng } from '../../core/base/prng.ts';
import { createInstantBudget, SimulatedDisk } from '../internal.ts';
import { FSYNC_MS, ITERATION_MS } from './costs.ts';
import { Replacements } from './node-api/replacements.ts';
import { replaceClocksOfNode } from './node-api/virtual-clocks.ts';
import { fillBytes, replaceRandomness } from './node-api/virtual-random.ts';
import { replaceTimers, timersOf } from './node-api/virtual-timers.ts';
import { SharedDirectory } from './shared-directory.ts';
import { VirtualPort, VirtualSocket } from './virtual-links.ts';
import { VirtualLoop, type VirtualTimer } from './virtual-loop.ts';
import { VirtualProcess } from './virtual-process.ts';

export interface MachineOptions {
  readonly seed: number;
  /** Returns the duration of the next message or fsync. By default, it is constant. */
  readonly drawMs?: (kind: 'port' | 'socket' | 'fsync') => number;
  /** Is called before a node's store opens, and may throw the error of its disk. */
  readonly onOpenStore?: (nodeId: string) => void;
  /** Is called when code that real I/O has resumed reads the cluster's clock. */
  readonly onRealIo?: () => void;
}

/** The fraction of a socket's writes that arrive in two parts. */
const SPLIT_RATE = 0.1;

export class VirtualMachine implements VirtualHost {
  readonly loop = new VirtualLoop();
  readonly directories = new Map<string, SharedDirectory>();
  readonly sharedFiles = new Map<string, Uint8Array>();
  readonly files = new Map<string, string>();
  /** The IDs of the nodes whose disks are full. */
  readonly fullNodes = new Set<string>();
  readonly randomBytes: VirtualHost['randomBytes'];
  /** Until this is set, files are still being read and imported, and no cluster is open. */
  hasBegun = false;
  private readonly options: MachineOptions;
  private readonly random: Prng;
  private readonly drawMs: NonNullable<MachineOptions['drawMs']>;
  /** The process of the tasks that have no owner. */
  private readonly main = new VirtualProcess(this.loop, 'main');
  /** The disks, by the path of their store. */
  private readonly disks = new Map<string, SimulatedDisk>();
  /** The IDs of the nodes, by the path of their store. */
  private readonly nodeIds = new Map<string, string>();
  private readonly ports: VirtualPort[] = [];
  private bootCount = 0;
  private isSuspended = false;

  constructor(options: MachineOptions) {
    this.options = options;
    this.random = new Prng(options.seed).split('simulation');
    const ofHost = this.random.split('host');
    this.randomBytes = (count) => fillBytes(ofHost, Buffer.alloc(count));
    this.drawMs = options.drawMs ?? ((kind) => (kind === 'fsync' ? FSYNC_MS : ITERATION_MS));
  }

  /** Creates a data directory that processes can share. */
  createDirectory(onSequencer: VirtualDirectory['onSequencer']): SharedDirectory {
    const { loop, directories } = this;
    const cuts = this.random.split('sockets');
    const drawCut = (length: number): number => (cuts.chance(SPLIT_RATE) ? cuts.int(length) : 0);
    const directory = new SharedDirectory({
      path: `/simulated/data${directories.size || ''}`,
      loop,
      onSequencer,
      running: () => this.process,
      createSockets: (owners) =>
        VirtualSocket.createPair(loop, owners, () => this.drawMs('socket'), drawCut),
    });
    directories.set(directory.path, directory);
    return directory;
  }

  get process(): VirtualProcess {
    return (this.loop.owner as VirtualProcess | null) ?? this.main;
  }

  /** True if the real event loop has called the running code, whose timing the seed then does not determine. */
  get isOutside(): boolean {
    return this.isSuspended || (this.hasBegun && !this.loop.isInside);
  }

  /** Runs code that is no part of the simulation with the real functions of Node.js. */
  asReal<T>(work: () => T): T {
    const { isSuspended } = this;
    this.isSuspended = true;
    try {
      return this.loop.scope.run(this.main, work);
    } finally {
      this.isSuspended = isSuspended;
    }
  }

  /** Runs `work` with the clocks, timers and random numbers of this machine. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    const { loop } = this;
    const { setTimeout, setImmediate } = timersOf(loop);
    const budget = perProcess(() => createInstantBudget(loop));
    const replacements = new Replacements(() => !this.isOutside);
    replaceTimers(replacements, loop);
    replaceClocksOfNode(replacements, loop, () => this.process);
    replaceRandomness(replacements, this.random.split('globals'));
    replacements.value(process, 'pid', () => this.process.pid);
    replacements.publish();
    const restoreClocks = replaceClocks({
      now: () => {
        if (this.isOutside) this.options.onRealIo?.();
        return loop.nowMs;
      },
      dateNow: () => loop.wallMs,
      setTimeout,
      setImmediate,
      clearTimeout: (timer) => void (timer as VirtualTimer).close(),
      yieldIfDue: () => budget()(),
    });
    setVirtualHost(this);
    try {
      return await work();
    } finally {
      loop.stop();
      for (const port of this.ports) port.dispose();
      setVirtualHost(null);
      restoreClocks();
      replacements.restore();
    }
  }

  /** Discards some of the commits that were not fsynced. No process may have a store open. */
  losePower(random: Prng = this.random.split(`boot ${this.bootCount}`)): void {
    this.bootCount++;
    for (const disk of this.disks.values()) disk.losePower(random);
  }

  fillDisks(nodeIds: readonly string[], isFull: boolean): void {
    for (const id of nodeIds) this.fullNodes[isFull ? 'add' : 'delete'](id);
    for (const [path, disk] of this.disks)
      disk.isFull = this.fullNodes.has(this.nodeIds.get(path)!);
  }

  createChannel(): MessageChannel {
    const [port1, port2] = VirtualPort.createPair(this.loop, () => this.drawMs('port'));
    this.ports.push(port1, port2);
    return { port1, port2 } as unknown as MessageChannel;
  }

  isPort(value: unknown): value is MessagePort {
    return value instanceof VirtualPort;
  }

  readonly takeMessage: VirtualHost['takeMessage'] = (port) =>
    (port as unknown as VirtualPort).take();

  openStore(options: VirtualStoreOptions): ReturnType<VirtualHost['openStore']> {
    const { path, nodeId, durability, hasPeers = true, afterDelay } = options;
    this.options.onOpenStore?.(nodeId);
    const disk = this.disks.get(path) ?? new SimulatedDisk({ nodeId, durability });
    this.disks.set(path, disk);
    this.nodeIds.set(path, nodeId);
    disk.isFull = this.fullNodes.has(nodeId);
    const store = disk.open({
      createIncarnation: options.createIncarnation,
      hasPeers,
      isUnsure: options.acceptsPowerLoss ?? false,
      isSuspect: options.isSuspect ?? false,
      bootId: `simulated ${this.bootCount}`,
      startSync: (done) =>
        this.loop.schedule(this.drawMs('fsync'), () => afterDelay(() => done(null))),
    });
    this.process.hold(() => store.discard());
    return store;
  }

  removeStore(path: string): void {
    this.disks.delete(path);
  }
}
