"""Real seccomp filters for a child process, as container runtimes and systemd set them."""

import ctypes
import platform
import struct

ALLOW, KILL = 0x7FFF0000, 0x80000000
IO_URING = SETUP, ENTER, REGISTER = 425, 426, 427
EPOLL_PWAIT2 = 441
PWRITEV2 = {"x86_64": 328, "aarch64": 287}[platform.machine()]


def fail(errno):
    """The action that answers a system call with `errno`."""
    return 0x00050000 | errno


def filtered(action, calls=IO_URING):
    """Arguments of Popen: these system calls meet `action`, and all others are allowed."""
    load_number, skip_unless, answer = 0x20, 0x15, 0x06
    code = [(load_number, 0, 0, 0)]
    for call in calls:
        code += [(skip_unless, 0, 1, call), (answer, 0, 0, action)]
    code.append((answer, 0, 0, ALLOW))
    lines = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *line) for line in code))
    libc = ctypes.CDLL(None, use_errno=True)

    def install():
        program = ctypes.create_string_buffer(struct.pack("HxxxxxxP", len(code), ctypes.addressof(lines)))
        assert libc.prctl(38, 1, 0, 0, 0) == 0, "PR_SET_NO_NEW_PRIVS"
        assert libc.prctl(22, 2, program, 0, 0) == 0, "PR_SET_SECCOMP"

    return {"preexec_fn": install}
