/**
 * A small dedicated file system with fault injection. It needs Linux and root.
 *
 * The file system is mounted twice: at {@link MountedDisk.path} for the cluster, and at a second
 * mount point that preserves the files of a tmpfs while the first one is unmounted.
 *
 * Invariant: every disk is thawed, unmounted and detached when this process exits, even after an
 * error.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fillDisk } from '../store/small-disk.ts';

export type FileSystem = 'tmpfs' | 'ext4';

const DISK_BYTES = 128 * 1024 * 1024;

/**
 * Calls `EXT4_IOC_SHUTDOWN` with `NOLOGFLUSH`, which discards all data that was not fsynced. The
 * script is in Perl because Node.js has no `ioctl`.
 */
const SHUTDOWN_SCRIPT =
  'open my $f, "<", $ARGV[0] or die $!; my $how = pack "L", 2; ioctl $f, 0x8004587d, $how or die $!';

const mounted = new Set<MountedDisk>();
process.on('exit', () => {
  for (const disk of mounted) disk.remove();
});

export class MountedDisk {
  readonly path: string;
  private readonly system: FileSystem;
  private readonly root: string;
  private readonly kept: string;
  private readonly image: string;
  private readonly snapshot: string;
  /** A descriptor of the directory beneath the mount point, opened before the disk was mounted. */
  private readonly below: number;
  private isFrozen = false;

  static isPossible(system: FileSystem): boolean {
    const disk = MountedDisk.mount(system);
    disk?.remove();
    return disk !== null;
  }

  /** Mounts a new disk, or returns `null` if this process cannot mount this kind of file system. */
  static mount(system: FileSystem): MountedDisk | null {
    if (process.platform !== 'linux' || process.getuid?.() !== 0) return null;
    const disk = new MountedDisk(system);
    try {
      if (system === 'ext4') disk.format();
      disk.attach();
      return disk;
    } catch {
      disk.remove();
      return null;
    }
  }

  private constructor(system: FileSystem) {
    this.system = system;
    this.root = fs.realpathSync(fs.mkdtempSync(path.join(os.tmpdir(), 'disk-faults-')));
    this.path = path.join(this.root, 'disk');
    this.kept = path.join(this.root, 'kept');
    this.image = path.join(this.root, 'image');
    this.snapshot = path.join(this.root, 'snapshot');
    fs.mkdirSync(this.path);
    fs.mkdirSync(this.kept);
    this.below = fs.openSync(this.path, 'r');
    mounted.add(this);
  }

  /** The names of the files that were created in the mount point while the disk was unmounted. */
  get strays(): string[] {
    return fs.readdirSync(`/proc/self/fd/${this.below}`);
  }

  private format(): void {
    run('perl', '-e', '1');
    run('fsfreeze', '--version');
    run('truncate', '-s', `${DISK_BYTES}`, this.image);
    run('mkfs.ext4', '-q', '-m', '0', '-b', '4096', this.image);
  }

  private attach(): void {
    // The kernel detaches the loop device automatically when the file system is no longer in use.
    if (this.system === 'ext4') run('mount', '-t', 'ext4', '-o', 'loop', this.image, this.kept);
    else run('mount', '-t', 'tmpfs', '-o', `size=${DISK_BYTES / 2}`, 'tmpfs', this.kept);
    run('mount', '--make-private', this.kept);
    this.mountAgain();
  }

  /** Unmounts the disk lazily, which leaves an empty mount point. Open files remain usable. */
  unmount(): void {
    run('umount', '-l', this.path);
  }

  mountAgain(): void {
    run('mount', '--bind', this.kept, this.path);
  }

  fill(): void {
    fillDisk(this.kept);
  }

  makeRoom(): void {
    fs.rmSync(path.join(this.kept, 'fill'), { force: true });
  }

  /** Remounts the disk. Making it read-only fails if a file is open for writing. */
  setReadOnly(isReadOnly: boolean): void {
    run('mount', '-o', `remount,bind,${isReadOnly ? 'ro' : 'rw'}`, this.path);
  }

  /** Makes an ext4 disk read-only despite open files, as the kernel does after an error. */
  abort(): void {
    run('mount', '-o', 'remount,abort', this.kept);
  }

  /** Makes all further I/O on an ext4 disk fail with `EIO`. */
  fail(): void {
    run('perl', '-e', SHUTDOWN_SCRIPT, this.kept);
  }

  /** Undoes {@link abort} or {@link fail}. Returns `false` while a process has a file open. */
  repair(): boolean {
    if (spawnSync('umount', [this.path]).status !== 0) return false;
    run('umount', this.kept);
    this.attach();
    return true;
  }

  /**
   * Blocks writes to an ext4 disk until {@link thaw}. No signal can kill a process that is blocked
   * this way.
   */
  freeze(): void {
    this.isFrozen = true;
    run('fsfreeze', '--freeze', this.kept);
  }

  thaw(): void {
    if (this.isFrozen) spawnSync('fsfreeze', ['--unfreeze', this.kept]);
    this.isFrozen = false;
  }

  empty(): void {
    for (const name of fs.readdirSync(this.kept)) {
      fs.rmSync(path.join(this.kept, name), { recursive: true, force: true, maxRetries: 5 });
    }
  }

  /** Copies the disk's files. No process may write to them during the copy. */
  takeSnapshot(): void {
    fs.rmSync(this.snapshot, { recursive: true, force: true });
    run('cp', '-a', this.kept, this.snapshot);
  }

  /**
   * Rolls the disk back to the files from {@link takeSnapshot}. It is unmounted during the copy.
   */
  setBack(): void {
    this.unmount();
    this.empty();
    run('cp', '-a', `${this.snapshot}/.`, this.kept);
    this.mountAgain();
  }

  remove(): void {
    if (!mounted.delete(this)) return;
    this.thaw();
    fs.closeSync(this.below);
    for (const point of [this.path, this.kept]) spawnSync('umount', ['-l', point]);
    fs.rmSync(this.root, { recursive: true, force: true });
  }
}

function run(command: string, ...parameters: string[]): void {
  execFileSync(command, parameters, { stdio: 'pipe' });
}
