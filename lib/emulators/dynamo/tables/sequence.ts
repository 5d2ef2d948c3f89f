/** The generator of sequence numbers for the change logs of all tables. */
import type { ClusterMap } from '../../../index.ts';
import type { DynamoCluster } from './dynamo-cluster.ts';

/** The size of the range of sequence numbers that a process allocates at a time. */
const RANGE = 2 ** 30;

/**
 * Generates the sequence numbers of changes. They increase even across restarts and do not depend
 * on a clock, because each process allocates a new range from a counter in the cluster.
 */
export class Sequence {
  private readonly starts: ClusterMap<number>;
  private last = 0;
  private end = 0;
  private beginning: Promise<void> | null = null;

  constructor(cluster: DynamoCluster) {
    this.starts = cluster.map('dynamodb sequence');
  }

  /**
   * Allocates a new range of sequence numbers if the current one is used up. The caller must call
   * {@link next} directly afterward, without another `await`.
   */
  async ready(): Promise<void> {
    while (this.last >= this.end) {
      this.beginning ??= this.begin().finally(() => {
        this.beginning = null;
      });
      await this.beginning;
    }
  }

  /** Allocates and returns the next sequence number. */
  next(): number {
    return ++this.last;
  }

  /** A number greater than all sequence numbers allocated so far. */
  get limit(): number {
    return this.last + 1;
  }

  private async begin(): Promise<void> {
    const range = await this.starts.update('ranges', (count = 0) => count + 1);
    this.last = range * RANGE;
    this.end = this.last + RANGE - 1;
  }
}
