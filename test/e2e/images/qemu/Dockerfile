FROM skein-test/base:1
LABEL packages="busybox-static e2fsprogs kmod linux-image-cloud-amd64 qemu-system-x86"
COPY packages /
