# verdict: accepted
services:
  web:
    image: "webapp:${TAG:-v1}"
    environment:
      A: ${EMPTY-x}${NONE-y}
      B: ${NONE:-${OTHER:-deep}}
      C: "$$VAR_NOT_INTERPOLATED_BY_COMPOSE"
      D: ${SET:+replacement}
    command: "$$(date) ${SET:-}"
