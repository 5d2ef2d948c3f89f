/** Identifies the errors of the operating system, and says what the user can do about each. */
import { constants } from 'node:os';
import { adviceOf, codeOf } from '../../lib/core/errors.ts';

/** Returns an error's code. Node.js reports some, such as `EDQUOT` and `ESTALE`, only by number. */
export function systemCodeOf(error: unknown): string {
  const code = codeOf(error) ?? '';
  if (!/^unknown/i.test(code)) return code;
  const { errno } = error as NodeJS.ErrnoException;
  return Object.entries(constants.errno).find(([, number]) => -number === errno)?.[0] ?? code;
}

/**
 * Returns the advice for a process that is out of file descriptors. Node.js raises its soft limit to the
 * hard limit when it starts, so an unprivileged `ulimit` does not help.
 */
export function fileLimitAdvice(limit?: number): string {
  if (process.platform === 'win32')
    return 'Close other files or clusters in this process, or use fewer nodes.';
  const settings =
    process.platform === 'darwin'
      ? '`launchctl limit maxfiles` and the sysctl `kern.maxfilesperproc`'
      : "systemd's `LimitNOFILE`, Docker's `--ulimit nofile` or `nofile` in /etc/security/limits.conf";
  const target = limit === undefined ? '' : ` to ${limit}`;
  return `Raise the hard limit on open files${target} with ${settings}, which needs administrator privileges. Otherwise, close other files or use fewer nodes.`;
}

export const DISK_FULL_ADVICE = 'Free up space on that disk, then retry.';

/** The advice for errors that occur although the path is correct and accessible. */
export const resourceAdvice: Readonly<Record<string, string>> = {
  EMFILE: fileLimitAdvice(),
  ENFILE: "Close other applications, or raise the system's open file limit.",
  ENOMEM: "Free up memory, or raise the process's memory limit.",
  ENOSPC: DISK_FULL_ADVICE,
  EDQUOT: 'Raise the disk quota, or delete files that count toward it, then retry.',
  EFBIG: "Raise the process's file size limit, or use a file system that supports larger files.",
  EIO: "Check the disk and the system's log for I/O errors.",
  ESTALE: 'Remount the network file system, then retry.',
};

/** The advice for errors that are caused by the path, or by the file that it names. */
export const pathAdvice: Readonly<Record<string, string>> = {
  EACCES:
    'Check the owner and permissions of the path. If the files belong to another user, such as root, change their owner with `chown`.',
  EPERM:
    'Check the owner and permissions of the path, that the file is not immutable or in use, and that its file system supports the operation.',
  EBUSY: 'Check that no other application is using the file, and that it is not a mount point.',
  EEXIST: 'Move the existing file away, or use another path.',
  EISDIR: 'Check the path, because it names a directory instead of a file.',
  ELOOP: 'Check the symbolic links in the path, which may form a loop.',
  ENAMETOOLONG: 'Use a shorter path.',
  ENOENT: 'Check that the path is correct and that its disk is mounted.',
  ENOTDIR: 'Check the path, because a part of it is a file instead of a directory.',
  ENOTSUP: 'Use a directory on a file system that supports this operation.',
  EROFS: 'Remount the file system with write access, or use a directory on another disk.',
};

/**
 * Returns the advice for an exhausted or failing resource, if that has caused the error. It takes
 * precedence over a caller's advice about the path.
 */
export function resourceAdviceFor(error: unknown): string | undefined {
  return (
    resourceAdvice[systemCodeOf(error)] ??
    Object.values(resourceAdvice).find((advice) => advice === adviceOf(error))
  );
}
