/**
 * A data directory with an in-process continuous backup, whose passes a test runs one at a time.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { Follower, type FollowerEvent } from '../../../workers/storage/backup/follow/follower.ts';
import { neverIdle } from '../store/never-idle.ts';
import { quickFolder } from '../store/quick-folder.ts';

export class FollowedCluster {
  readonly parent: string;
  readonly dataDir: string;
  readonly target: string;
  readonly events: FollowerEvent[] = [];
  private readonly t: ExecutionContext;
  private readonly options: ClusterOptions;

  constructor(t: ExecutionContext, options: ClusterOptions = {}) {
    this.t = t;
    this.options = options;
    this.parent = fs.realpathSync(quickFolder(t));
    this.dataDir = path.join(this.parent, 'data');
    this.target = path.join(this.parent, 'copy');
  }

  get latest(): string {
    return path.join(this.target, 'latest');
  }

  /**
   * The nodes that were copied again because commits were missed, listed once for each of the
   * backup's two copies.
   */
  get missed(): string[] {
    return this.events.flatMap((one) =>
      one.type === 'copying' && one.reason === 'missed' ? [one.node] : [],
    );
  }

  open(dataDir = this.dataDir): Promise<Cluster> {
    return Cluster.open({ ...neverIdle, nodes: 3, threads: 0, ...this.options, dataDir });
  }

  /** Opens a data directory, sets the items and closes it. */
  async write(items: Readonly<Record<string, number>>, dataDir = this.dataDir): Promise<void> {
    await using cluster = await this.open(dataDir);
    for (const [key, value] of Object.entries(items)) await cluster.map('teas').set(key, value);
  }

  /**
   * Opens a follower that is closed after the test, and runs two passes to create both of its
   * copies.
   */
  async follow(target = this.target): Promise<Follower> {
    const follower = await this.openFollower(target);
    await follower.pass();
    await follower.pass();
    return follower;
  }

  async openFollower(target = this.target): Promise<Follower> {
    const follower = await Follower.open(this.dataDir, target, (event) => this.events.push(event));
    const close = follower.close.bind(follower);
    follower.close = () => {
      follower.close = () => {};
      close();
    };
    this.t.teardown(() => follower.close());
    return follower;
  }

  /**
   * Reads the items of a data directory from a temporary copy, so that the original is not
   * modified.
   */
  async read(folder = this.latest): Promise<Record<string, unknown>> {
    const dataDir = fs.mkdtempSync(path.join(this.parent, 'read-'));
    fs.cpSync(fs.realpathSync(folder), dataDir, { recursive: true });
    await using cluster = await Cluster.open({ dataDir, threads: 0, create: false });
    const items: Record<string, unknown> = {};
    for await (const [key, value] of cluster.map('teas').entries()) items[String(key)] = value;
    return items;
  }
}
