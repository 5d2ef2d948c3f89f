/** A cluster object or a thread's client in a virtual process. It is what the workloads call a process. */
import type { RingletError } from '../../../lib/core/errors.ts';
import type { MapEnvironment } from '../../../lib/maps/contract/store/map-environment.ts';
import type { VirtualLoop } from '../../../lib/simulator/real-host/virtual-loop.ts';
import type { VirtualProcess } from '../../../lib/simulator/real-host/virtual-process.ts';
import { BulkProcess, type Outcome } from '../../simulator/bulk/bulk-process.ts';

interface HostProcessOptions {
  readonly loop: VirtualLoop;
  readonly virtual: VirtualProcess;
  readonly name: string;
  readonly environment: MapEnvironment;
  readonly close: () => void;
  readonly awaitSequencer: (error: RingletError | undefined) => Promise<void>;
}

/** Resolves in a task of a process. If it is killed first, the caller still resumes, but nothing that it starts runs. */
export function sleepIn(
  loop: VirtualLoop,
  process: VirtualProcess | null,
  delayMs: number,
): Promise<void> {
  return new Promise((resolve) => {
    const resume = (): void => {
      loop.taskOwner = process;
      resolve();
    };
    const onDue = (): void => {
      if (process?.state !== 'paused') return resume();
      const release = process.hold(() => loop.schedule(0, resume, null));
      process.run(() => {
        resolve();
        release();
      });
    };
    loop.schedule(delayMs, onDue, null);
  });
}

export class HostProcess extends BulkProcess {
  readonly name: string;
  readonly environment: MapEnvironment;
  readonly virtual: VirtualProcess;
  /** The number of calls that have neither ended nor been lost in a crash. */
  pendingCount = 0;
  private readonly options: HostProcessOptions;

  constructor(options: HostProcessOptions) {
    super();
    const { loop, virtual } = options;
    this.options = options;
    this.name = options.name;
    this.environment = options.environment;
    this.virtual = virtual;
    virtual.hold(() => void sleepIn(loop, virtual, 0).then(() => this.crash.resolve()));
  }

  enter(): Promise<void> {
    return sleepIn(this.options.loop, this.virtual, 0);
  }

  override endOf<Result>(call: Promise<Result>): Promise<Outcome<Result>> {
    if (this.options.loop.owner !== this.virtual)
      throw new Error(`A workload has made a call of ${this.name} without entering it`);
    this.pendingCount++;
    return super.endOf(call).finally(() => this.pendingCount--);
  }

  close(): void {
    this.options.close();
  }

  protected awaitSequencer(error: RingletError | undefined): Promise<void> {
    return this.options.awaitSequencer(error);
  }
}
