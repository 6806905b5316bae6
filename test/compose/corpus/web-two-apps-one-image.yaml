# verdict: accepted
x-defaults: &defaults {restart: always, init: true, stop_grace_period: 20s}
services:
  blue: {<<: *defaults, image: "example/colour:1", environment: {COLOUR: blue}, ports: ["8081:80"]}
  green: {<<: *defaults, image: "example/colour:1", environment: {COLOUR: green}, ports: ["8082:80"]}
