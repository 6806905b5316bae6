FROM debian:bookworm-slim
RUN apt-get update && apt-get install -y --no-install-recommends busybox-static e2fsprogs kmod linux-image-cloud-amd64 qemu-system-x86
COPY guest /vm/guest
COPY build-guest.sh run-vm.sh /vm/
RUN /vm/build-guest.sh
CMD ["/vm/run-vm.sh"]
