services:
  ssh:
    image: skein-test/git:1
    container_name: git
    restart: unless-stopped
    ports:
      - "2222:22"
    volumes:
      - ./sshd_config:/etc/ssh/sshd_config:ro
      - ./authorized_keys:/etc/ssh/authorized_keys:ro
      - repositories:/srv/git
    secrets:
      - source: host_key
        target: /etc/ssh/ssh_host_ed25519_key
        mode: 0400
    post_start:
      - command: git init --bare --initial-branch=main /srv/git/notes.git
        user: git

  web:
    image: skein-test/git:1
    container_name: cgit
    restart: unless-stopped
    command: httpd -f -p 3000 -h /usr/share/cgit
    user: git
    init: true
    ports:
      - "3000:3000"
    volumes:
      - repositories:/srv/git:ro
    configs:
      - source: cgitrc
        target: /etc/cgitrc

configs:
  cgitrc:
    content: |
      root-title=${TITLE:-Our repositories}
      scan-path=/srv/git

secrets:
  host_key:
    file: ./host_key

volumes:
  repositories:
    name: git-repositories
