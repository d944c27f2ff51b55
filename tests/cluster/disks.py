"""A node's disk that can be slow or lose power: ext4 on the recording device of tests/powercut."""

import contextlib
import shutil

from machine import Images, Mounted, Recorder, scratch

BYTES = 1 << 30


class Disk:
    """Mounted at `where` while it has power."""

    def __init__(self, where):
        self.where, self.home = where, scratch("cluster-disk-")
        self.powered = contextlib.ExitStack()
        self.recorder = None

    def __enter__(self):
        self.recorder = self.powered.enter_context(contextlib.closing(Recorder(self.home, BYTES)))
        device = Mounted(self.recorder.disk, self.where, "ext4")
        self.powered.enter_context(device if (self.home / "start").exists() else device.make())
        return self

    def __exit__(self, *_):
        self.powered.close()
        shutil.rmtree(self.home)

    def fall_back_to(self, position, seed):
        """Continues from the image of a power cut at `position`. The seed decides the fate of unflushed writes."""
        self.powered.close()
        old, self.home = self.home, scratch("cluster-disk-")
        with contextlib.closing(Images(old, old)) as images:
            images.make(position, seed)
        images.out.rename(self.home / "start")
        shutil.rmtree(old)
        self.__enter__()
